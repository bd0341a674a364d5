# shellcheck shell=bash
# Runs a benchmark program against Orion and against another server in turn.

# cpu_ticks <pid>: the CPU time of a process and of its children, in hundredths of a second.
cpu_ticks() {
    local process
    for process in "$1" $(pgrep -P "$1"); do cat "/proc/$process/stat" 2>/dev/null || true; done |
        awk '{ sub(/.*\) /, ""); ticks += $12 + $13 + $14 + $15 } END { print ticks }'
}

# measure <pid> <command>…: the command prints its rate and its number of requests. This prints the rate and the
# server's microseconds for each request.
measure() {
    local before result
    before=$(cpu_ticks "$1")
    result=$("${@:2}")
    # The processes of closed connections must exit first.
    sleep 0.3
    awk -v ticks=$(($(cpu_ticks "$1") - before)) '{ print $1, ticks * 10000 / $2 }' <<<"$result"
}

# compare <pairs> <function> <Orion's pid:port> <the other pid:port> <arguments>…: prints one line for each pair.
# It has both rates and their ratio, and then both CPU times and theirs. A ratio above 1 favours Orion.
compare() {
    local ours theirs
    for _ in $(seq "$1"); do
        ours=$(measure "${3%:*}" "$2" "${3#*:}" "${@:5}")
        theirs=$(measure "${4%:*}" "$2" "${4#*:}" "${@:5}")
        awk -v name="${*:5}" '{
            printf "%-16s %7d %7d /s %5.2f %7.1f %7.1f µs %5.2f\n", name, $1, $3, $1 / $3, $2, $4, $4 / $2
        }' <<<"$ours $theirs"
    done
}
