# Helpers for scripts that start local servers. The script must define a function `fail`.

# wait_for <name> <pid> <URL> [<options of curl>]: waits until the server responds at the URL.
wait_for() {
    local deadline=$((SECONDS + 60))
    until curl --silent --output /dev/null "${@:3}"; do
        kill -0 "$2" 2>/dev/null || fail "$1 ended"
        [ "$SECONDS" -lt "$deadline" ] || fail "$1 was not ready within 60 s"
        sleep 0.1
    done
}
