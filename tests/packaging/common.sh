# shellcheck shell=bash
# Shared by the packaging tests: a scratch directory, and a check that an installed program serves a query.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
fail() {
    printf 'packaging: %s\n' "$*" >&2
    exit 1
}
# shellcheck source=/dev/null
. "$root/tests/servers.sh"

work=$(mktemp -d "${TMPDIR:-/tmp}/orion-packaging.XXXXXX")
servers=()
stop_servers() {
    [ ${#servers[@]} -eq 0 ] || kill "${servers[@]}" 2>/dev/null || true
    wait
    servers=()
}
clean_up() {
    local status=$?
    stop_servers
    [ "$status" -eq 0 ] || tail -n 20 "$work"/*.log >&2 || true
    rm -rf "$work"
    exit "$status"
}
trap clean_up EXIT

free_port() {
    python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'
}

# expect_query <program> <URL that takes a write> <URL that must return it>
expect_query() {
    echo "CREATE TABLE t (a); INSERT INTO t VALUES (6 * 7);" | "$1" cli "$2/default/"
    [[ $(echo "SELECT a FROM t;" | "$1" cli "$3/default/") == *42* ]] || fail "$1 did not return the row"
}

# expect_server <program>
expect_server() {
    local address
    address=127.0.0.1:$(free_port)
    "$1" server --data-dir "$work/data" --listen "$address" >"$work/server.log" 2>&1 &
    servers+=($!)
    wait_for "the server" $! "http://$address/readyz" --fail
    expect_query "$1" "http://$address" "http://$address"
    stop_servers
}
