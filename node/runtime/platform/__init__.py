"""All code that differs between operating systems.

                 Linux, WSL                              macOS
system           detects the system; EVMESH_PLAIN_PLATFORM selects the right column
processes        /proc, pidfd, nodes are forks           ps, kill, each node is a new program
limits           setrlimit accepts all limits            it rejects some limits
memory           freed pages become zeros                they can keep their content
allocator        tells glibc to return memory            does nothing
mapped_files     releases LMDB's pages                   does nothing
file_systems     a and A are two files                   usually one file; mount prints another format
port_holder      finds in /proc who listens on a port    asks lsof; two programs can have the same port
cache_folder     where caches are, whether only this user can write there, and locks for their files
"""
