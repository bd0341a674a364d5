#!/bin/sh
# Installs Orion from an archive that `make package` built.
#
#   ./install.sh [--prefix <directory>] <path or URL of the archive>
#
# The default prefix is /usr/local for root and ~/.local for other users. The checksum file <archive>.sha256 must
# lie beside the archive.
set -eu

fail() {
    printf 'install.sh: %s\n' "$*" >&2
    exit 1
}
usage="usage: install.sh [--prefix <directory>] <path or URL of the archive>"

if [ "$(id -u)" -eq 0 ]; then prefix=/usr/local; else prefix=$HOME/.local; fi
archive=
while [ $# -gt 0 ]; do
    case $1 in
    --prefix)
        [ $# -ge 2 ] || fail "$usage"
        prefix=$2
        shift
        ;;
    --prefix=*) prefix=${1#--prefix=} ;;
    -h | --help)
        echo "$usage"
        exit 0
        ;;
    -*) fail "unknown option $1; $usage" ;;
    *)
        [ -z "$archive" ] || fail "name only one archive"
        archive=$1
        ;;
    esac
    shift
done
[ -n "$archive" ] || fail "$usage"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# fetch <path or URL> <file>
fetch() {
    case $1 in
    http://* | https://*) curl --fail --silent --show-error --location --output "$2" "$1" ;;
    *) cp "$1" "$2" ;;
    esac || fail "cannot read $1"
}
fetch "$archive" "$work/archive"
fetch "$archive.sha256" "$work/expected"
if command -v sha256sum >/dev/null; then actual=$(sha256sum <"$work/archive"); else actual=$(shasum -a 256 <"$work/archive"); fi
[ "${actual%% *}" = "$(cut -d ' ' -f 1 "$work/expected")" ] || fail "$archive does not match its checksum; nothing was installed"

mkdir "$work/files"
tar -xzf "$work/archive" -C "$work/files" --strip-components 1 --no-same-owner || fail "$archive is not a package of Orion"

# The new program replaces the old one by a rename, so a server that is running is not disturbed.
mkdir -p "$prefix/bin" "$prefix/share" || fail "cannot write to $prefix; choose another directory with --prefix"
staged=$prefix/bin/.orion.new
cp "$work/files/bin/orion" "$staged" || fail "cannot install the program into $prefix/bin"
if ! version=$("$staged" --version); then
    rm -f "$staged"
    fail "the program in $archive does not run on this machine; nothing was installed"
fi
mv -f "$staged" "$prefix/bin/orion"
# kubectl finds its plugins by their names.
ln -sf orion "$prefix/bin/kubectl-orion"
cp -R "$work/files/share/." "$prefix/share/"

echo "Installed $version as $prefix/bin/orion."
case :$PATH: in
*:"$prefix/bin":*) ;;
*) echo "Add $prefix/bin to your PATH." ;;
esac
