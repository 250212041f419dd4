#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# testbed.sh ssh|slurm DIR PORT PORT PORT
# Starts private servers, prints the variables for their clients and an empty line, and ends the servers at
# the end of its input. Slurm needs root. TESTBED_SHELL is the login shell of the hosts.
set -eu
kind=$1 dir=$2 ports=("${@:3}") client_path=$PATH
PATH=$PATH:/usr/sbin
mkdir -p "$dir"/{bin,home,tmp,state}
chmod 1777 "$dir/tmp"
cd "$dir"

await() {
	for _ in {1..1200}; do
		if "$@" </dev/null &>last; then return; fi
		sleep 0.1
	done
	tail last ./*.log >&2
	return 1
}

# The hosts share a home and greet noisily. gpu2 is behind gpu1, and all other names refuse connections.
start_ssh() {
	[ "$(id -u)" != 0 ] || mkdir -p /run/sshd
	ssh-keygen -q -t ed25519 -N '' -f key
	echo "testbed $(cat key.pub)" >known_hosts
	echo 'printf Welcome; echo "stty: not a terminal" >&2; cd; exec "$LOGIN_SHELL" -c "$SSH_ORIGINAL_COMMAND"' >login
	cat >sshd_config <<-END
		ListenAddress 127.0.0.1:${ports[0]}
		HostKey $dir/key
		AuthorizedKeysFile $dir/key.pub
		AuthenticationMethods publickey
		KexAlgorithms ecdh-sha2-nistp256
		StrictModes no
		MaxStartups 100
		PidFile none
		SetEnv HOME=$dir/home TMPDIR=$dir/tmp LOGIN_SHELL=${TESTBED_SHELL:-sh}
		ForceCommand exec sh $dir/login
	END
	cat >ssh_config <<-END
		Host gpu2
		ProxyJump gpu1
		Host gpu1 gpu2
		Port ${ports[0]}
		Host *
		HostName 127.0.0.1
		Port ${ports[1]}
		HostKeyAlias testbed
		IdentityFile $dir/key
		IdentityAgent none
		UserKnownHostsFile $dir/known_hosts
	END
	printf '#!/bin/sh\nexec %q -F %q "$@"\n' "$(command -v ssh)" "$dir/ssh_config" >bin/ssh
	chmod +x bin/ssh
	"$(command -v sshd)" -D -e -f "$dir/sshd_config" &>sshd.log &
	await bin/ssh -oBatchMode=yes gpu1 true
	echo "PATH=$dir/bin:$client_path"
}

start_slurm() {
	export SLURM_CONF=$dir/slurm.conf
	cat >slurm.conf <<-END
		ClusterName=testbed
		SlurmctldHost=$(hostname -s)(127.0.0.1)
		SlurmctldPort=${ports[0]}
		$([ "$(hostname -i)" != 127.0.0.1 ] || echo CommunicationParameters=NoCtldInAddrAny,NoInAddrAny)
		AuthInfo=socket=$dir/munge
		StateSaveLocation=$dir/state
		SlurmdSpoolDir=$dir/%n
		SlurmctldPidFile=$dir/slurmctld.pid
		SlurmdPidFile=$dir/%n.pid
		MailProg=/bin/true
		ProctrackType=proctrack/linuxproc
		SelectType=select/cons_tres
		SelectTypeParameters=CR_CPU_Memory
		DefMemPerCPU=500
		SlurmdParameters=config_overrides
		NodeName=DEFAULT CPUs=2 RealMemory=2000
		NodeName=n1 NodeAddr=127.0.0.1 Port=${ports[1]}
		NodeName=n2 NodeAddr=127.0.0.1 Port=${ports[2]}
		EnforcePartLimits=ALL
		PartitionName=main Nodes=ALL Default=YES MaxTime=4:00:00
		PartitionName=short Nodes=ALL MaxTime=10
	END
	(umask 077 && head -c 64 /dev/urandom >munge.key)
	munged -F --force --socket="$dir/munge" --key-file="$dir/munge.key" --pid-file="$dir/munge.pid" --seed-file="$dir/munge.seed" &>munged.log &
	await test -S munge
	slurmctld -D &>slurmctld.log &
	for node in n1 n2; do slurmd -D -N $node &>$node.log & done
	await sh -c '[ "$(sinfo -h -p main -o %T)" = idle ]'
	printf '%s\n' "SLURM_CONF=$SLURM_CONF" "XDG_CACHE_HOME=$dir/home/.cache"
}

trap 'kill $(jobs -p); wait' EXIT
"start_$kind"
echo
cat >/dev/null
if [ "$kind" = slurm ]; then
	scancel --user="$(id -u)"
	await sh -c '[ -z "$(squeue -h)" ]'
fi
