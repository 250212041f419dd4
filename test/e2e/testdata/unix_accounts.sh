#!/bin/bash
# SPDX-License-Identifier: Apache-2.0

# The story of Unix accounts in docs/machines/cluster.md. TestUnixAccounts runs it in new namespaces, with the program on standard input.
set -eux
test $$ = 1 # elsewhere its mounts would change the machine
ip link set lo up
mount -t tmpfs -o mode=755 homes /home
umask 022
site=/home/site
mkdir -p $site/bin
cat > $site/bin/volley
chmod +x $site/bin/volley
cd $site
export PATH=$site/bin:$PATH HOME=$site
trap 'set +x; volley ls; tail -n 15 $site/*.log' EXIT

cat > passwd << END
root:x:0:0::/root:/bin/sh
service:x:101:101::/:/bin/sh
alee:x:47001:47001::/home/alee:/bin/bash
END
printf 'root:x:0:\nalee:x:47001:\nvision:x:47100:alee\n' > group
mount --bind passwd /etc/passwd
mount --bind group /etc/group
install -d -m 700 -o alee -g alee /home/alee
install -d -m 770 -g vision /home/vision

await() { for _ in $(seq 600); do "$@" && return; sleep 0.2; done; return 1; }
says() { "${@:2}" > $site/last.log 2>&1 || true; grep -qE -- "$1" $site/last.log; }
as_alee() { setpriv --reuid alee --regid alee --init-groups env HOME=/home/alee "$@"; }
ann() { as_alee volley "$@"; }
bob() { XDG_CONFIG_HOME=$site/bob volley "$@"; }
token() { volley token create -o name --role "$1" --name "$2"; }
addr=127.0.0.1:7480
worker=(worker --notices none --gossip off --http off --peer off --cpus 2 --join "$addr")

volley coordinator init --data c --name c --advertise $addr
volley coordinator --data $site/c --listen $addr --gossip off > c.log 2>&1 &
await volley identity bind ann alee
ann login $addr --token "$(token submitter ann)"
bob login $addr --token "$(token submitter bob)"
says 'submitter/ann .* alee' volley identity ls
says 'BindAccount +OK +user ann account=alee' volley audit show --data c

# An sbatch script waits for a worker that can switch users, and then works in the home.
cd /home/alee
as_alee tee job.sbatch << 'END'
#!/bin/bash
#SBATCH --array=0-1
set -e
cd "$SLURM_SUBMIT_DIR"
echo "$(id -un) $USER $HOME" > "out.$SLURM_ARRAY_TASK_ID"
touch /home/vision/shared
END
volley "${worker[@]}" --name plain --data $site/plain --token "$(token worker plain)" --task-user none > $site/plain.log 2>&1 &
plain=$!
job=$(ann submit -o name --set array=2 -- bash job.sbatch)
await says 'plain cannot run tasks as the account alee: .*root' ann why "$job"
# As in many containers, this worker has no cgroups and may not set the rlimits of other users.
mount -t tmpfs -o ro none /sys/fs/cgroup
setpriv --bounding-set -sys_resource --inh-caps -sys_resource volley "${worker[@]}" --name full --data $site/full --token "$(token worker full)" > $site/full.log 2>&1 &
ann wait "$job"
test "$(cat out.1)" = 'alee alee /home/alee'
test "$(stat -c %U out.0 /home/vision/shared | uniq)" = alee
kill $plain
wait $plain

# A node that has not mounted the home gets none of her tasks that another could run, and is on the list of problems.
unshare --mount bash -c 'mount -t tmpfs -o mode=755 none /home/alee; exec "$@"' - \
  volley "${worker[@]}" --name bare --data $site/bare --token "$(token worker bare)" --task-user 7300000-7304095 > $site/bare.log 2>&1 &
bare=$!
volley node drain full
job=$(ann submit -o name -- true)
await says 'bare cannot run tasks as the account alee: its home .* while full has it' ann why "$job"
says 'bare: it lacks the home of 1 account' volley doctor
ann cancel "$job"
volley node resume full
kill $bare
wait $bare

# So do a companion, the steps of a flow, the runs of a schedule and the points of a multi-node sweep.
as_alee tee table.yaml << 'END'
array: 2
run: echo '{"a":1}' > results.json
results: {to: /home/alee/table.jsonl}
END
as_alee tee flow.yaml << 'END'
steps:
  one: {run: touch ~/by-flow}
END
as_alee tee nightly.yaml << 'END'
name: nightly
schedule: {cron: "0 3 1 1 *"}
workdir: .
run: touch by-schedule
END
as_alee tee ranks.yaml << 'END'
sweep: {params: {n: [1, 2]}}
multiNode: {nodes: 1}
run: touch ~/by-rank{n}
END
for file in table.yaml flow.yaml ranks.yaml; do
	ann wait "$(ann submit -o name $file)"
done
ann schedule create nightly.yaml
ann schedule run nightly
await test -e by-schedule
stat -c %U table.jsonl by-flow by-schedule by-rank2 > $site/owners
test "$(uniq $site/owners)" = alee

# Memory limits hold all the same.
ann run --set resources.memory=64MiB -- true
says 'OutOfMemory|out of memory' ann run --set resources.memory=32MiB -- sh -c 'dd if=/dev/zero bs=80M count=1 | sleep 1000'

# Her environment is used where it is.
as_alee python3 -m venv --without-pip venv
as_alee touch "$(echo venv/lib/*/site-packages)/hers.py"
as_alee tee where.py <<< 'import hers; print(hers.__file__)'
says '^/home/alee/venv/lib' as_alee PIP_NO_INDEX=1 PATH="/home/alee/venv/bin:$PATH" volley run --logs --set workdir=. -- python where.py

# Mistakes are explained.
says '"/home/alee": permission denied' bob run --set workdir=. -- ls
grep -q 'identity bind' $site/last.log
install -m 700 /bin/true $site/bin/closed
says 'command .*closed": permission denied' bob run -- closed
says submitter/ann volley identity revoke ann
says 'anne has no login' volley identity bind anne alee
test -z "$(volley identity bind ann alee 2>&1 > /dev/null)"

# A worker that is not root serves its own account.
ann "${worker[@]}" --name own --data /home/vision/worker --token "$(token worker own)" --label kind=own > $site/own.log 2>&1 &
ann run --set 'placement={labels: {kind: own}}' -- true
volley node drain own

# Bob has no account, then a system account, and then one that the node gets later.
mkdir $site/project
cd $site/project
says 'Permission denied' bob run -- sh -c 'cd /home; cd alee 2> /dev/null || ls alee'
volley identity bind bob service
stuck=$(bob submit -o name -- true)
await says 'account service: it is a system account' bob why "$stuck"
echo 'steps: {one: {run: "true"}}' > flow.yaml
flow=$(bob submit -o name flow.yaml)
await says RUNNABLE bob show $((flow + 1)) # its step
says "go on as they were submitted: .*$stuck" volley identity bind bob bob
late=$(bob submit -o name -- id -u)
await says 'account bob: there is no such account' bob why "$late"
echo 'bob:x:47002:47002::/home/bob:/bin/sh' >> $site/passwd
bob wait "$late"
says '^47002$' bob logs "$late"

volley identity unbind bob
says 'no longer bound' bob rerun "$late" --all
says "job $stuck .* is still RUNNABLE" volley identity revoke submitter/bob
says "job $stuck .* is terminated" volley identity revoke submitter/bob --terminate
says 'its owner was revoked' volley show "$stuck"
await says FAILED volley show "$flow"
