#!/bin/sh
# Installs Orion from a release, or from an archive that `make package` built.
#
#   ./install.sh [--prefix <directory>] <release or archive>
#
# A release is a URL like <repository>/releases/tag/v<version> or <repository>/releases/latest. A directory, or a
# URL that ends in a slash, is a copy of a release's files. The release's SHA256SUMS names the archive for this
# machine. An archive is a path or a URL, and needs the checksum file <archive>.sha256 beside it.
#
# The default prefix is /usr/local for root and ~/.local for other users.
set -eu

# fail <what failed> [<what to do>]
fail() {
    printf 'install.sh: %s\n' "$1" >&2
    [ $# -lt 2 ] || printf 'help: %s\n' "$2" >&2
    exit 1
}
usage="usage: install.sh [--prefix <directory>] <URL of a release, or path or URL of an archive>"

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
        [ -z "$archive" ] || fail "name only one release or archive"
        archive=$1
        ;;
    esac
    shift
done
[ -n "$archive" ] || fail "$usage"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM

# try_fetch <path or URL> <file>: leaves the cause of a failure in $work/error.
try_fetch() {
    case $1 in
    http://* | https://*)
        command -v curl >/dev/null || fail "cannot download $1 without curl" "install curl"
        curl --fail --silent --show-error --location --connect-timeout 30 --output "$2" "$1" 2>"$work/error"
        ;;
    *) cp "$1" "$2" 2>"$work/error" ;;
    esac
}

# fetch <path or URL> <file> <what to do if it fails>
fetch() {
    try_fetch "$1" "$2" || fail "cannot read $1: $(head -n 1 "$work/error")" "$3"
}

# has_checksum <file>: a proxy or a login page may answer with other content and no error status.
has_checksum() {
    grep -qE '^[0-9a-f]{64}( |$)' "$1"
}

# release_files <path or URL>: prints the location of a release's files, or nothing for an archive.
release_files() {
    base=${1%/}
    case $1 in
    http://* | https://*)
        case $base in
        */releases/tag/*) echo "${base%/tag/*}/download/${base##*/}" ;;
        */releases/latest) echo "$base/download" ;;
        */releases) echo "$base/latest/download" ;;
        *)
            case ${base%/*} in
            */releases/download) echo "$base" ;;
            *) [ "$base" = "$1" ] || echo "$base" ;;
            esac
            ;;
        esac
        ;;
    *) [ ! -d "$1" ] || printf '%s\n' "$base" ;;
    esac
}

# choose_archive <location of a release's files>: sets $archive, and writes its checksum to $work/expected.
choose_archive() {
    fetch "$1/SHA256SUMS" "$work/sums" "check that the release exists and needs no login, or name an archive"
    has_checksum "$work/sums" || fail "$1/SHA256SUMS is not a checksum file; nothing was installed"
    # dataplane/package names the archives in the same way.
    platform=$(uname -s | tr '[:upper:]' '[:lower:]')-$(uname -m)
    grep -E "^[0-9a-f]{64} [ *]orion-[0-9][0-9A-Za-z.+-]*-$platform\.tar\.gz\$" "$work/sums" >"$work/expected" ||
        fail "the release at $1 has no archive for $platform" "build one from the source with 'make package'"
    [ "$(grep -c '' "$work/expected")" -eq 1 ] ||
        fail "$1/SHA256SUMS lists several archives for $platform" "name one of the archives instead"
    archive=$1/$(cut -c 67- "$work/expected")
}

release=$(release_files "$archive")
# An archive may have any URL. The checksum file beside it tells it from a release.
if [ -n "$release" ] && ! { try_fetch "$archive.sha256" "$work/expected" && has_checksum "$work/expected"; }; then
    choose_archive "$release"
    fetch "$archive" "$work/archive" "the release lists this file; try again later"
else
    fetch "$archive" "$work/archive" "name an archive, or a release like <repository>/releases/latest"
    fetch "$archive.sha256" "$work/expected" "an archive needs its checksum file beside it"
    has_checksum "$work/expected" || fail "$archive.sha256 is not a checksum file; nothing was installed"
fi

if command -v sha256sum >/dev/null; then
    actual=$(sha256sum <"$work/archive")
elif command -v shasum >/dev/null; then
    actual=$(shasum -a 256 <"$work/archive")
else
    fail "cannot verify $archive; nothing was installed" "install sha256sum or shasum"
fi
[ "${actual%% *}" = "$(cut -d ' ' -f 1 "$work/expected")" ] ||
    fail "$archive does not match its checksum; nothing was installed" "download or copy it again"

mkdir "$work/files"
if ! tar -xzf "$work/archive" -C "$work/files" --strip-components 1 --no-same-owner ||
    [ ! -f "$work/files/bin/orion" ]; then
    fail "$archive is not a package of Orion; nothing was installed"
fi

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
