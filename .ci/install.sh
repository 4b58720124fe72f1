# For `.ci/run`: installs the servers and tools that every run needs. A slow part lists its further packages itself.
export DEBIAN_FRONTEND=noninteractive
servers=$PWD/target/servers
export PATH=$PATH:$servers/consul/bin:$servers/nomad/bin:$servers/mongod/bin:$servers/vault/bin:$servers/actionlint/bin:$servers/go/bin:$servers/geckodriver/bin

# Installs the packages that are missing. Each line has a file or a program that tells whether its packages are there.
install_packages() {
    local missing=() found packages
    while read -r found packages; do
        compgen -G "$found" >/dev/null || command -v "$found" >/dev/null || missing+=($packages)
    done
    [ ${#missing[@]} -eq 0 ] || { apt-get update -q && apt-get install -qy --no-install-recommends "${missing[@]}"; }
}

install_systems() {
    install_packages <<'END'
etcd                            etcd-server
python3                         python3 python3-pip
chromedriver                    chromium chromium-driver
firefox-esr                     firefox-esr
nft                             nftables
mkfs.ext4                       e2fsprogs
javac                           default-jdk-headless
mvn                             maven
genhtml                         lcov
llvm-cov-22                     llvm-22
ping                            iputils-ping
strace                          strace
redis-server                    redis-server
nats-server                     nats-server
/usr/share/java/zookeeper.jar   zookeeper
/usr/lib/postgresql             postgresql
mariadbd                        mariadb-server galera-4 rsync
dqlite-demo                     go-dqlite
ovsdb-server                    openvswitch-common
END
    python3 -c 'import pysyncobj' 2>/dev/null || python3 -m pip install -q --break-system-packages pysyncobj
    python3 -c 'import grpc_reflection, grpc_tools' 2>/dev/null || python3 -m pip install -q --break-system-packages grpcio-reflection grpcio-tools
    # Debian does not have these. Later versions of Nomad are not open source.
    local program package
    while read -r program package; do
        command -v "$program" >/dev/null || micromamba create -qy -p "$servers/$program" -c conda-forge "$package" </dev/null
    done <<'END'
consul  consul
nomad   nomad=1.6.3
mongod  mongodb
vault   vault
go      go-nocgo=1.26
actionlint actionlint
geckodriver geckodriver
END
}
