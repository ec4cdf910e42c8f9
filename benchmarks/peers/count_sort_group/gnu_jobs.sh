#!/bin/sh
# The jobs with the tools of the shell: gnu_jobs.sh JOB FORMULATION INPUT OUTPUT THREADS, or --version.
# A sort's formulation is the size of its buffer. Those of a word count are:
#   sort: every word on a line of its own, sorted, counted      awk: one awk a thread, each with a table of its part
set -eu
export LC_ALL=C
# shellcheck disable=SC2016 # awk expands these
count='{ for (i = 1; i <= NF; i++) n[$i]++ } END { for (w in n) printf "%s\t%d\n", w, n[w] }'
# shellcheck disable=SC2016
merge='{ n[$1] += $2 } END { for (w in n) printf "%s\t%d\n", w, n[w] }'

if [ "$1" = --version ]; then
    awk=$(readlink -f "$(command -v awk)")
    echo "$(sort --version | head -n 1), awk is $(basename "$awk")"
    exit
fi
formulation=$2 input=$3 output=$4 threads=$5
case $1 in
sort | sort-in-1g) exec sort --parallel="$threads" -S "$formulation" --batch-size=256 -o "$output" "$input" ;;
sort-by-number) exec sort --parallel="$threads" -S "$formulation" --batch-size=256 -k2,2n -o "$output" "$input" ;;
esac
case $formulation in
sort)
    tr -s '[:space:]' '\n' <"$input" | sort --parallel="$threads" -S 30% | uniq -c |
        awk 'NF == 2 { printf "%s\t%d\n", $2, $1 }' >"$output"
    ;;
awk)
    set -- # the files of the parts
    for part in $(seq "$threads"); do
        split -n "l/$part/$threads" "$input" | awk "$count" >"$output.$part" &
        set -- "$@" "$output.$part"
    done
    wait
    awk -F '\t' "$merge" "$@" >"$output"
    rm "$@"
    ;;
*)
    echo "gnu_jobs.sh: no formulation $formulation" >&2
    exit 2
    ;;
esac
