#!/bin/sh
# Usage: image-root.sh DIRECTORY FILE...
# Fills DIRECTORY with the image's files other than the job: Node, a shell, the few programs that the manual uses, the
# libraries of these and of each FILE, and the metadata of their Debian packages for scanners. Nothing else is copied
# from the base image: no package manager, no Perl, no setuid program.
set -eu
root=$1
shift

# docs/browse/compose.yaml needs rm, seq and sleep. The node script needs sleep, and `restore` needs chroot.
programs=$(for name in node sh cat rm seq sleep chroot; do command -v "$name"; done)
# Files that identify the system and its users, and configure name resolution.
system_files='/etc/os-release /etc/debian_version /etc/passwd /etc/group /etc/nsswitch.conf'

# Lists the libraries of a program, under the names that it loads.
list_libraries() {
  needed=$(ldd "$1")
  case $needed in *'not found'*) echo "$1 needs $needed" >&2 && exit 1 ;; esac
  echo "$needed" | sed -n -e 's|.* => \(/[^ ]*\) .*|\1|p' -e 's|^[[:space:]]*\(/[^ ]*\) .*|\1|p'
}

# Finds a file's Debian package. dpkg can list the file under /lib even if /lib is a link to /usr/lib.
find_package() {
  for path in "$1" "${1#/usr}"; do dpkg-query --search "$path" 2>/dev/null && return; done | sed 's|: /.*||'
}

# A link to a directory (/lib -> usr/lib) stays a link. A link to a file becomes a copy under the link's name.
for link in /bin /lib /lib64 /sbin; do [ ! -L "$link" ] || cp --no-dereference "$link" "$root/"; done
libraries=$(for file in $programs "$@"; do list_libraries "$file"; done)
packages=
for file in $programs $libraries $system_files; do
  [ -e "$file" ] || continue # not every base image has all system files
  directory=$(readlink -f "$(dirname "$file")")
  mkdir -p "$root$directory"
  cp --dereference "$file" "$root$directory/"
  package=$(find_package "$(readlink -f "$file")")
  # The package provides the license text, and the version for scanners.
  case " $system_files $(command -v node) " in
    *" $file "*) ;;
    *) [ -n "$package" ] || { echo "$file belongs to no Debian package, so it has no license text" >&2 && exit 1; } ;;
  esac
  packages="$packages $package"
done
if [ -e /etc/ssl/certs/ca-certificates.crt ]; then
  install -D --mode=0644 /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/ca-certificates.crt"
  packages="$packages ca-certificates"
fi
mkdir -p "$root/var/lib/dpkg/status.d"
for package in $packages; do
  name=${package%:*}
  dpkg-query --status "$package" >"$root/var/lib/dpkg/status.d/$name"
  copyright=/usr/share/doc/$name/copyright
  [ ! -e "$copyright" ] || install -D --mode=0644 "$copyright" "$root$copyright"
done

# Node complains on stderr if there is no directory for the system's CA certificates.
mkdir -p "$root/dev" "$root/etc/ssl/certs" "$root/proc" "$root/run" "$root/sys"
mkdir --mode=0700 "$root/root"
# Docker gives a new volume the mode of its mount point, so any user of the container may write to one on /drill.
mkdir --mode=1777 "$root/drill" "$root/tmp" "$root/var/tmp"

# Puts etcd-upkeep on the PATH, for kubectl exec.
printf '#!/bin/sh\nexec node --disable-sigusr1 /app/lib/main.js "$@"\n' >"$root/usr/local/bin/etcd-upkeep"
chmod 0755 "$root/usr/local/bin/etcd-upkeep"
