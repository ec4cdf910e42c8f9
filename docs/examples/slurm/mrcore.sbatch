#!/bin/bash
# Runs one mrcore command on the nodes of a Slurm job. Submit it from a directory that all nodes share:
#     sbatch --nodes=8 mrcore.sbatch wordcount corpus/ -o counts/
#SBATCH --job-name=mrcore
#SBATCH --ntasks-per-node=1
#SBATCH --exclusive
set -eu

state=$(mktemp -d "$PWD/mrcore-$SLURM_JOB_ID-XXXX")
port=$((20000 + SLURM_JOB_ID % 10000))
host=$(hostname)
export MRCORE_TOKEN_FILE=$state/token MRCORE_COORDINATOR=$host:$port
mrcore token new

mrcore coordinator --listen "0.0.0.0:$port" --state "$state/coordinator" &
coordinator=$!
trap 'scancel --signal=TERM "$SLURM_JOB_ID" || :; kill "$coordinator"; wait; rm -rf "$state"' EXIT

# Each worker keeps its files on its node's own disk, and removes them when it is told to stop.
srun --cpus-per-task="$SLURM_CPUS_ON_NODE" bash -c '
    trap : TERM
    folder=$(mktemp -d)
    mrcore worker --dir "$folder" --idle-timeout 30m --patience 0
    rm -rf "$folder"' &

mrcore cluster wait --workers "$SLURM_JOB_NUM_NODES" --timeout 5m
mrcore "$@" --executor cluster
