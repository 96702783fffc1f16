# Hosts with a booted systemd each, on a network of their own: for the scripts beside this file, which source it.
#
# They are containers of systemd-nspawn, in network namespaces, below a folder that is removed in the end. Needs root and a Debian host;
# gets systemd-container, debootstrap and iproute2 with apt-get when they are missing.
folder=$(mktemp -d /var/tmp/quorate-hosts.XXXXXX)
failures=0
declare -A wire container
: "${subnet:=10.77.0}" "${host_count:=3}"

say() { printf '%s %s\n' "$(date +%T)" "$*"; }
check() { # DESCRIPTION COMMAND...
    local what=$1; shift
    if "$@" > "$folder/check.out" 2>&1; then say "ok    $what"; else
        say "FAIL  $what"; tail -5 "$folder/check.out" | sed 's/^/      /'; failures=$((failures + 1)); fi
}
# A check that later ones build on: its failure ends the run.
step() { # DESCRIPTION COMMAND...
    check "$@"
    [ "$failures" = 0 ] && return
    for host in "${!container[@]}"; do
        inside "$host" journalctl -q -n 8 -u 'quorate-*' 2> /dev/null | cut -c 1-250 | sed 's/^/      /'
    done
    exit 1
}
refused() { # REASON COMMAND...
    local output
    output=$("${@:2}" 2>&1) && return 1
    echo "$output"
    grep -q "$1" <<< "$output"
}
until_true() { # SECONDS COMMAND...
    local end=$((SECONDS + $1)); shift
    until "$@" > /dev/null 2>&1; do [ $SECONDS -lt $end ] || return 1; sleep 0.3; done
}

# Host N is $subnet.N, on a bridge that has a namespace of its own, where it is $subnet.9. Namespaces live as long as
# the process in them.
in_namespace() { nsenter -t "${wire[$1]}" -n "${@:2}"; }
lay_wires() {
    local host
    for host in bridge $(seq "$host_count"); do unshare -n sleep infinity & wire[$host]=$!; done
    sleep 0.5
    in_namespace bridge ip link add bridge up type bridge
    in_namespace bridge ip address add "$subnet.9/24" dev bridge
    for host in $(seq "$host_count"); do
        in_namespace bridge ip link add "port$host" up master bridge type veth peer name eth0 netns "${wire[$host]}"
        in_namespace "$host" ip address add "$subnet.$host/24" dev eth0
        in_namespace "$host" ip link set eth0 up
        in_namespace "$host" ip link set lo up
    done
}

# Only what it takes to boot, because any other package would hide a dependency that Quorate's does not declare.
install_debian() { # SUITE DIRECTORY
    "$(dirname "${BASH_SOURCE[0]}")/../../.ci/apt-install" systemd-container debootstrap debian-archive-keyring iproute2 procps &&
        debootstrap --variant=minbase --include=systemd,systemd-sysv "$1" "$2" &&
        echo 'APT::Install-Recommends "false";' > "$2/etc/apt/apt.conf.d/90no-recommends"
}

# What all hosts begin as: Debian, and what the command adds. It runs there with this machine's network, and the package as /quorate.deb.
make_base() { # COMMAND
    install_debian bookworm "$folder/base" &&
        echo 'DPkg::Lock::Timeout "600";' > "$folder/base/etc/apt/apt.conf.d/90wait-for-lock" &&
        cp "$package" "$folder/base/quorate.deb" &&
        systemd-nspawn -q --register=no --keep-unit --pipe -D "$folder/base" sh -c \
            "apt-get update -qq && export DEBIAN_FRONTEND=noninteractive && $1"
}
copy_base() { # NUMBER [BASE]
    local root=$folder/host$1
    cp -a "$folder/${2:-base}" "$root"
    echo "host$1" > "$root/etc/hostname"
    rm -f "$root/etc/machine-id"; touch "$root/etc/machine-id"
}

inside() { nsenter -t "${container[$1]}" -m -u -i -n -p -r -w env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin ETCDCTL_API=3 "${@:2}"; }
property() { inside "$1" systemctl show -p "$2" --value "${3:-quorate-member}"; }
boot() { # NUMBER
    say "boots host$1"
    # The container gets an empty /run, which nspawn would take from this host.
    setsid unshare -m --propagation private sh -c 'mount -t tmpfs tmpfs /run && exec "$@"' - \
        systemd-nspawn -q -D "$folder/host$1" --machine="quorate-host$1" --register=no --keep-unit --boot --console=passive \
        --network-namespace-path="/proc/${wire[$1]}/ns/net" < /dev/null > "$folder/console$1" 2>&1 &
    local outer=$!
    until_true 30 pgrep -P $outer -x systemd || { say "FAIL  host$1 does not boot"; tail -5 "$folder/console$1"; exit 1; }
    container[$1]=$(pgrep -P $outer -x systemd)
    until_true 30 inside "$1" systemctl show -p Version
}
power_off() { # NUMBER
    say "powers host$1 off"
    kill -s RTMIN+4 "${container[$1]}"
    until_true 60 sh -c "! kill -0 ${container[$1]}"
}
is_active() { [ "$(property "$1" ActiveState)" = active ]; }

clean_up() {
    local process
    exec 2> /dev/null # The shell tells of each process that it has killed.
    for process in "${container[@]}" $(jobs -p); do kill -9 "$process"; done
    wait
    rm -rf "$folder"
}
trap clean_up EXIT
