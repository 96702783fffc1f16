#!/bin/sh
# Installs the unpacked archive in /usr/local, with its units and users, or upgrades to it: ./install.sh
# Removes it, except for configuration, data and users: /usr/local/share/quorate/install.sh remove
set -eu
umask 022
prefix=/usr/local
# The installed files, relative to the prefix.
list=$prefix/share/quorate/installed-files
tools="etcd etcdctl etcdutl"
# The suffix of a file that is being written. An operator may have an etcd.new.
new=.quorate-new
PATH=$PATH:/usr/sbin:/sbin

fail() { echo "install.sh: $*" >&2; exit 1; }
has() { command -v "$1" > /dev/null; }
is_booted() { [ -d /run/systemd/system ]; }
# Recognizes any version of the program without running it.
is_quorate() { [ "$(head -c 4 "$1" 2> /dev/null)" = "$(printf '\177ELF')" ] && grep -qF 'Quorate Version: ' "$1"; }
# TOOL is the installer's link, or a copy of Quorate.
is_ours() { if [ -L "$prefix/bin/$1" ]; then [ "$(readlink "$prefix/bin/$1")" = quorate ]; else is_quorate "$prefix/bin/$1"; fi; }

# Lists the processes outside Quorate's units that run the installed program, or a version that it has replaced.
other_processes() {
    bin=$(readlink -f $prefix/bin)
    for process in /proc/[0-9]*; do
        program=$(readlink "$process/exe") || continue
        case ${program% (deleted)} in "$bin/quorate" | "$bin/etcd" | "$bin/etcdctl" | "$bin/etcdutl") ;; *) continue ;; esac
        # In a container, the same path is another file.
        [ "$(stat -c %d:%i "$process/root$bin" 2> /dev/null)" = "$(stat -c %d:%i "$bin")" ] || continue
        is_quorate "$process/exe" || continue
        service=$(sed -n 's|.*/\([^/]*\.service\)$|\1|p' "$process/cgroup" | tail -n 1)
        case $service in
        quorate-member.service | quorate-proxy.service | quorate-backup.service) ;;
        *) echo "  process ${process#/proc/}${service:+ of $service}" ;;
        esac
    done
}

# SOURCE TARGET MODE. The rename leaves a running program intact. A copy gets the SELinux label of its new directory; a moved file
# would keep its old one.
put() {
    mkdir -p "${2%/*}"
    if ! { install -m "$3" "$1" "$2$new" && sync "$2$new" && mv -f "$2$new" "$2"; }; then
        rm -f "$2$new"
        fail "cannot write $2; fix the cause and run this again"
    fi
}

# Reads paths relative to the prefix, and removes the files and those of Quorate's directories that become empty.
delete() {
    while read -r file; do
        rm -f "${prefix:?}/$file" "$prefix/$file$new"
        file=${file%/*}
        while [ "$file" != "${file#*/quorate}" ] && rmdir "$prefix/$file" 2> /dev/null; do file=${file%/*}; done
    done
}

install_files() {
    files=$(sed 's/^[0-9a-f]*  //; s|^quorate$|bin/quorate|; s|^install.sh$|share/quorate/&|' SHA256SUMS)
    # Recorded first, so that an interrupted installation can be removed.
    mkdir -p "${list%/*}"
    echo "$files" >> "$list"
    put install.sh $prefix/share/quorate/install.sh 755
    put quorate $prefix/bin/quorate 755
    sed -n 's|^[0-9a-f]*  \(.*/\)|\1|p' SHA256SUMS | while read -r file; do put "$file" "$prefix/$file" 644; done
    grep -vxF "$files" "$list" | delete
    echo "$files" > "$list"

    for tool in $tools; do
        if is_ours "$tool"; then
            ln -sf quorate "$prefix/bin/$tool$new"
            mv -fT "$prefix/bin/$tool$new" "$prefix/bin/$tool"
            if [ -e "/usr/bin/$tool" ]; then echo "The link $prefix/bin/$tool hides /usr/bin/$tool. Delete it to use that program."; fi
        elif [ -e "$prefix/bin/$tool" ] || [ -L "$prefix/bin/$tool" ] || [ -e "/usr/bin/$tool" ]; then
            echo "Kept this host's own $tool."
        else
            ln -s quorate "$prefix/bin/$tool"
        fi
    done
    examples=share/doc/quorate/examples
    for file in "$examples"/*/*; do
        [ -e "/etc${file#"$examples"}" ] || [ -L "/etc${file#"$examples"}" ] || put "$file" "/etc${file#"$examples"}" 644
    done
    if has restorecon; then restorecon -i $prefix/bin/quorate $prefix/lib/systemd/system/quorate-* /etc/quorate /etc/default/quorate-*; fi
}

# As in the Debian package, nothing here waits for a unit. The member restarts when the cluster can do without it.
restart_running() {
    # Earlier releases accepted backups in the unit's private /tmp.
    private=$(find /tmp/systemd-private-*-quorate-backup.service-* /var/tmp/systemd-private-*-quorate-backup.service-* \
        -name backup.sock -printf '%h' 2> /dev/null) || true
    [ -z "$private" ] || echo "quorate: not restarting quorate-backup, which would delete $private: move it, and change backup.yaml" >&2
    refused=$($prefix/bin/quorate proxy status --check-restart) || true
    [ -z "$refused" ] || echo "quorate: not restarting quorate-proxy: $refused, and then systemctl restart quorate-proxy" >&2
    set --
    [ -n "$refused" ] || set -- quorate-proxy.service
    [ -n "$private" ] || set -- "$@" quorate-backup.service
    [ $# = 0 ] || systemctl --no-block try-restart "$@"
    case $(systemctl show --property ActiveState --value quorate-member.service) in
    active | activating | reloading)
        timeout --kill-after 5 20 $prefix/bin/quorate restart --no-wait 9<&- ||
            fail "the files are installed, but the member still runs the previous version; run: quorate restart"
        ;;
    esac
}

next_step() {
    if [ -d /var/lib/quorate/member/member ]; then
        echo "To start this host's member and its backups again, run: systemctl enable --now quorate-member quorate-backup"
    elif [ -d /var/lib/quorate/proxy/pki ]; then
        echo "To start this host's proxy again, run: systemctl enable --now quorate-proxy.socket quorate-proxy"
    elif grep -qsx etcd /proc/[0-9]*/comm; then
        echo "etcd runs on this host. To migrate it, see $prefix/share/doc/quorate/docs/runbook/swap-in-and-out.md"
    else
        echo "Next, run $prefix/bin/quorate init or join."
    fi
}

install_archive() {
    cd "$(dirname "$(readlink -f "$0")")"
    [ -f SHA256SUMS ] || fail "run the install.sh of an unpacked archive; this copy can only remove Quorate: $0 remove"
    sha256sum -c SHA256SUMS > /dev/null 2>&1 ||
        fail "the unpacked archive is damaged or incomplete: $(sha256sum -c SHA256SUMS 2> /dev/null | grep -v ': OK$' | head -n 1)"
    has systemd-sysusers || fail "this host has no systemd-sysusers; without systemd, run $PWD/quorate or copy it anywhere"
    [ ! -e /usr/bin/quorate ] || fail "/usr/bin/quorate exists; upgrade its package instead, or remove it first"
    version=$(./quorate version) || fail "the program does not run here: check the architecture, and that $PWD is not mounted noexec"
    version=$(echo "$version" | sed -n 's/^Quorate Version: //p')

    [ -e "$list" ] && next= || next=" $(next_step)"
    systemd-sysusers "$PWD/lib/sysusers.d/quorate.conf"
    install_files
    others=$(other_processes)
    [ -z "$others" ] || printf '%s\n' "These still run the previous version; restart them, one member at a time:" "$others"
    if is_booted; then
        systemctl daemon-reload
        restart_running
    fi
    echo "Installed Quorate $version in $prefix.$next"
}

remove() {
    [ -f "$list" ] || fail "no archive is installed in $prefix"
    others=$(other_processes)
    [ -z "$others" ] || fail "$(printf '%s\n' "nothing was removed, because these run Quorate; stop them, or roll back to etcd:" "$others")"
    units=$(sed -n 's|^lib/systemd/system/||p' "$list" | sort -u)
    for unit in $units; do
        [ -e "$prefix/lib/systemd/system/$unit" ] || continue
        if is_booted; then systemctl --quiet stop "$unit"; fi
        systemctl --quiet disable "$unit"
    done
    for tool in $tools; do
        if is_ours "$tool"; then rm "$prefix/bin/$tool"; fi
    done
    rm -f $prefix/bin/etcd*"$new" /etc/quorate/*"$new" /etc/default/quorate-*"$new"
    { cat "$list"; echo "${list#"$prefix"/}"; } | delete
    if is_booted; then systemctl daemon-reload; fi
    echo "Removed Quorate. Kept /etc/quorate, /etc/default/quorate-*, /var/lib/quorate, and the users quorate and quorate-proxy."
}

case $* in
'') action=install_archive ;;
remove) action=remove ;;
*) echo "usage: $0 [remove]   (installs or upgrades Quorate in $prefix, or removes it)" >&2; exit 2 ;;
esac
[ "$(id -u)" = 0 ] || fail "run this as root"
if [ "${PREFIX:-$prefix}" != $prefix ] || [ -n "${DESTDIR:-}" ]; then
    fail "PREFIX and DESTDIR are not supported, because the units name $prefix; unset them, or copy the program anywhere"
fi
mkdir -p $prefix
exec 9< $prefix
flock --nonblock 9 || fail "another install.sh is running; wait for it, and run this again"
$action
