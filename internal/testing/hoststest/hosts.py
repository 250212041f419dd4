# SPDX-License-Identifier: Apache-2.0
"""SSH hosts and a Slurm in Linux namespaces; doc.go describes them. Python imports Lab, and Go runs this file."""

import concurrent.futures
import contextlib
import ctypes
import json
import os
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

USER, UID, HOME = "lab", 2500, "/home/lab"
SLURM_CONF = "/etc/slurm/slurm.conf"
ROOT_ENV = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "SLURM_CONF": SLURM_CONF}
LOGIN_ENV = [f"SLURM_CONF={SLURM_CONF}", "AWS_EC2_METADATA_DISABLED=true"]
# The switch is in the lower half of the network and the hosts are in the upper, so one route isolates a host.
NETWORK, SWITCH, FIRST_HOST = "10.213.0", "10.213.0.1", 129
CLONE_NEWNET = 0x40000000

# Arguments: the host's folder, and the folder that becomes its /home.
MOUNT_FILES = """
mount --bind "$1" "$1"
cd "$1"
mkdir -p dev home proc root run sys tmp var/tmp var/log var/spool .outside .local/bin .python .ensurepip
chmod 1777 tmp var/tmp
for path in /usr /bin /sbin /lib /lib64 /etc/alternatives /etc/ssl /etc/openmpi; do
    if [ -L $path ]; then cp -P $path .$path; elif [ -d $path ]; then mount --bind -o ro,X-mount.mkdir $path .$path; fi
done
cp -L /etc/ld.so.cache /etc/os-release /etc/profile etc
[ ! -e /etc/localtime ] || cp -L /etc/localtime etc
ln -s /run var/run
mount --bind "$2" home
mount --bind .local usr/local
echo 'raise ModuleNotFoundError("No module named ensurepip")' > .ensurepip/__init__.py
for path in usr/lib/python3*/ensurepip; do [ ! -d $path ] || mount --bind .ensurepip $path; done
for path in usr/lib/python3*/dist-packages; do [ ! -d $path ] || mount --bind .python $path; done
mount --rbind /dev dev
mount -t tmpfs shm dev/shm
mount --rbind /sys sys  # slurmd looks for the cgroups
mount -t proc proc proc
pivot_root . .outside
umount --lazy /.outside
"""

BOOT = """
mount -t proc proc /proc
find /tmp /run /dev/shm -mindepth 1 -delete
mkdir /run/sshd /run/munge
cat /proc/sys/kernel/random/uuid > /.boot_id
mount --bind /.boot_id /proc/sys/kernel/random/boot_id
hostname -F /etc/hostname
/usr/sbin/sshd -E /var/log/sshd.log
sh -e /etc/rc.local </dev/null >&2
"""


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 300
    pause = 0.01
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(what)
        time.sleep(pause)
        pause = min(2 * pause, 0.2)


def run_script(enter: list[str], script: str) -> str:
    return subprocess.check_output([*enter, "sh", "-ec", script], env=ROOT_ENV, stdin=subprocess.DEVNULL, text=True, timeout=300)


class Namespaces:
    """A shell that runs a script in new namespaces, and keeps them until its input ends. So they never outlive the test."""

    def __init__(self, unshare: list[str], script: str, *args: str) -> None:
        command = [*unshare, "bash", "-ec", script + "\necho ready; read -r _", "hoststest", *args]
        self.process = subprocess.Popen(command, env=ROOT_ENV, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.proc = f"/proc/{self.process.pid}"
        self.enter_network = ["nsenter", f"--net={self.proc}/ns/net"]
        assert self.process.stdout
        if self.process.stdout.readline() != b"ready\n":
            self.close()
            raise RuntimeError(f"the script of {shlex.join(unshare)} has failed")

    def new_socket(self) -> socket.socket:
        def create_inside() -> socket.socket:
            with open(f"{self.proc}/ns/net", "rb") as network:
                if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), CLONE_NEWNET):
                    raise OSError(ctypes.get_errno(), "setns")
            return socket.socket()

        with concurrent.futures.ThreadPoolExecutor(1) as thread:  # setns moves only the thread that calls it
            return thread.submit(create_inside).result()

    def close(self) -> None:
        if self.process.returncode is None:
            self.process.communicate(timeout=300)


class Relay:
    """Leads a listener to an address in the network of new_socket, such as a loopback port of this machine to an sshd."""

    def __init__(self, listener: socket.socket, new_socket: Callable[[], socket.socket], addr: tuple[str, int]) -> None:
        self.listener, self.new_socket, self.addr = listener, new_socket, addr
        self.lock = threading.RLock()
        self.connections: set[socket.socket] = set()
        self.is_cut = False
        self.bytes_until_cut = float("inf")
        threading.Thread(target=self.accept_clients, daemon=True).start()

    def accept_clients(self) -> None:
        with self.listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve_client, args=(self.listener.accept()[0],), daemon=True).start()

    def serve_client(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), client, self.new_socket() as server:
            server.connect(self.addr)
            with self.lock:
                if self.is_cut:
                    return
                self.connections |= {client, server}
            answers = threading.Thread(target=self.copy_stream, args=(server, client, False), daemon=True)
            answers.start()
            self.copy_stream(client, server, True)
            answers.join()
            with self.lock:
                self.connections -= {client, server}

    def copy_stream(self, source: socket.socket, sink: socket.socket, is_counted: bool) -> None:
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                sink.sendall(data)
                with self.lock:
                    self.bytes_until_cut -= len(data) if is_counted else 0
                    if self.bytes_until_cut <= 0:
                        self.bytes_until_cut = float("inf")
                        self.end_connections()
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def end_connections(self) -> None:
        with self.lock:
            for connection in self.connections:
                with contextlib.suppress(OSError):
                    connection.shutdown(socket.SHUT_RDWR)


class Host:
    def __init__(self, folder: Path, homes: Path, switch: Namespaces, number: int) -> None:
        self.folder, self.addr = folder, f"{NETWORK}.{number}"
        # The disks and the network last through a reboot; the processes, in self.system, do not.
        self.hardware = Namespaces(["unshare", "--mount", "--net", "--uts", "--ipc"], MOUNT_FILES, str(folder), str(homes))
        pid = self.hardware.process.pid
        self.enter_hardware = ["nsenter", f"--target={pid}", "--mount", "--net", "--uts", "--ipc"]
        run_script(switch.enter_network, f"ip link add to{number} up master switch type veth peer name eth0 netns {pid}")
        run_script(
            self.hardware.enter_network,
            f"ip link set lo up; ip link set eth0 up; ip address add {self.addr}/24 dev eth0; ip route add default via {SWITCH}",
        )
        self.relay = Relay(socket.create_server(("127.0.0.1", 0)), switch.new_socket, (self.addr, 22))
        self.boot()

    def boot(self) -> None:
        self.system = Namespaces([*self.enter_hardware, "unshare", "--pid", "--fork"], BOOT)
        wait_until("sshd listens", (self.folder / "run/sshd.pid").exists)

    def reboot(self) -> None:
        self.system.close()
        self.relay.end_connections()
        self.boot()

    def address(self) -> str:
        return self.addr

    def ssh_port(self) -> int:
        return int(self.relay.listener.getsockname()[1])

    def share_port(self, port: int) -> None:
        listener = self.hardware.new_socket()
        listener.bind(("127.0.0.1", port))
        listener.listen()
        Relay(listener, socket.socket, ("127.0.0.1", port))

    def path(self, path: str) -> str:
        return f"{self.hardware.proc}/root{path}"

    def pid_namespace(self) -> str:
        return os.readlink(f"{self.system.proc}/ns/pid_for_children")

    def enter_as_root(self) -> list[str]:
        return [*self.enter_hardware, f"--pid={self.system.proc}/ns/pid_for_children"]

    def enter_as_user(self) -> list[str]:
        env = [f"HOME={HOME}", f"USER={USER}", "PATH=/usr/local/bin:/usr/bin:/bin", *LOGIN_ENV]
        return [*self.enter_as_root(), f"--setuid={UID}", f"--setgid={UID}", "/usr/bin/env", "-i", f"--chdir={HOME}", *env]

    def bytes_received(self) -> int:
        return int(Path(self.hardware.proc, "net/dev").read_text().partition("eth0:")[2].split()[0])

    def cut(self) -> None:
        self.relay.is_cut = True
        self.relay.end_connections()

    def restore(self) -> None:
        self.relay.is_cut = False

    def cut_after(self, size: int) -> None:
        with self.relay.lock:
            self.relay.bytes_until_cut = size

    def isolate(self) -> None:
        run_script(self.hardware.enter_network, f"ip route add unreachable {NETWORK}.128/25")

    def limit_disk(self, path: str, size: int) -> None:
        run_script(
            self.enter_as_root(),
            f"""path={shlex.quote(path)}
            if [ "$(findmnt -n -o SOURCE "$path")" = small ]; then exec mount -o remount,size={size} "$path"; fi
            setpriv --reuid={UID} --regid={UID} --clear-groups mkdir -p "$path"
            mount -t tmpfs -o size={size},$(stat -c uid=%u,gid=%g,mode=%a "$path") small "$path"
            """,
        )

    def close(self) -> None:
        self.relay.listener.shutdown(socket.SHUT_RDWR)
        self.system.close()
        self.relay.end_connections()
        self.hardware.close()


def find_missing(*programs: str) -> str:
    """Returns what this machine lacks for a Lab with these further programs, or an empty text."""
    if sys.platform != "linux" or os.getuid() != 0:
        return "separate hosts need Linux and root"
    for program in ("sshd", "ip", "unshare", "nsenter", *programs):
        if not shutil.which(program, path=ROOT_ENV["PATH"]):
            return f"separate hosts need {program} (make deps)"
    return subprocess.run(["unshare", "--mount", "--net", "true"], env=ROOT_ENV, capture_output=True, text=True, check=False).stderr


class Lab(contextlib.ExitStack):
    def __init__(self) -> None:
        super().__init__()
        self.hosts: dict[str, Host] = {}
        self.dir = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="lab")))
        # As a router without routes, the switch refuses all other addresses.
        self.switch = Namespaces(
            ["unshare", "--net"],
            f"""ip link add switch up address 02:00:00:00:00:01 type bridge; ip address add {SWITCH}/24 dev switch
            echo 1 > /proc/sys/net/ipv4/ip_forward || true""",
        )
        self.callback(self.switch.close)
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.dir / "key"], check=True)
        refusing = self.enter_context(socket.socket())
        refusing.bind(("127.0.0.1", 0))
        client = {
            "known_hosts": "lab " + (self.dir / "key.pub").read_text(),
            "ssh_config": "",
            "ssh_defaults": f"""Include {self.dir}/ssh_config {self.dir}/*.port
                HostName 127.0.0.1
                Port {refusing.getsockname()[1]}
                User {USER}
                HostKeyAlias lab
                IdentityFile {self.dir}/key
                IdentityAgent none
                UserKnownHostsFile {self.dir}/known_hosts""",
            "bin/ssh": f'#!/bin/sh\nexec {shutil.which("ssh", path=ROOT_ENV["PATH"])} -F {self.dir}/ssh_defaults "$@"',
        }
        write_files(self.dir, client)
        (self.dir / "bin/ssh").chmod(0o755)
        self.env = {"PATH": f"{self.dir}/bin:{os.environ['PATH']}"}

    def add_host(self, name: str, home_of: str = "") -> None:
        folder, homes = self.dir / "hosts" / name, self.dir / "homes" / (home_of or name)
        (homes / USER).mkdir(parents=True, exist_ok=True)
        os.chown(homes / USER, UID, UID)
        accounts = [("root", 0, "/root"), ("sshd", 100, "/run/sshd"), ("nobody", 65534, "/"), (USER, UID, HOME)]
        etc = {
            "hostname": name,
            "machine-id": os.urandom(16).hex(),
            "passwd": "\n".join(f"{user}:*:{uid}:{uid}::{home}:/bin/bash" for user, uid, home in accounts),
            "group": "\n".join(f"{user}:*:{uid}:" for user, uid, _ in accounts),
            "nsswitch.conf": "hosts: files",
            "rc.local": "",
            "ssh/authorized_keys": (self.dir / "key.pub").read_text(),
            # The default key exchange takes ten times the CPU.
            "ssh/sshd_config": f"""HostKey /etc/ssh/key
                AuthorizedKeysFile /etc/ssh/authorized_keys
                AuthenticationMethods publickey
                KexAlgorithms ecdh-sha2-nistp256
                MaxStartups 100
                SetEnv {" ".join(LOGIN_ENV)}""",
        }
        write_files(folder / "etc", etc)
        shutil.copy(self.dir / "key", folder / "etc/ssh")
        host = self.hosts[name] = Host(folder, homes, self.switch, FIRST_HOST + len(self.hosts))
        self.callback(host.close)
        write_files(self.dir, {f"{name}.port": f"Host {name}\nPort {host.relay.listener.getsockname()[1]}"})
        for reader in self.hosts.values():
            names = [f"{'127.0.1.1' if other is reader else other.addr} {other_name}" for other_name, other in self.hosts.items()]
            write_files(reader.folder, {"etc/hosts": "\n".join(["127.0.0.1 localhost", *names])})

    def add_slurm(self, login: str, settings: str = "") -> None:
        daemons = {login: "slurmctld", "n1": "slurmd", "n2": "slurmd"}
        for name in daemons:
            self.add_host(name, home_of=login)
        etc = {
            "munge/munge.key": os.urandom(32).hex(),
            "slurm/slurm.conf": f"""ClusterName=lab
                SlurmctldHost={login}({self.hosts[login].addr})
                SlurmctldLogFile=/var/log/slurm.log
                SlurmdLogFile=/var/log/slurm.log
                StateSaveLocation=/var/spool
                SlurmdSpoolDir=/var/spool
                MailProg=/bin/true
                ProctrackType=proctrack/linuxproc
                SelectType=select/cons_tres
                SelectTypeParameters=CR_CPU_Memory
                SchedulerParameters=batch_sched_delay=0
                DefMemPerCPU=500
                ReturnToService=2
                SlurmdParameters=config_overrides
                NodeName=DEFAULT CPUs=2 RealMemory=2000
                {settings}
                NodeName=n1 NodeAddr={self.hosts["n1"].addr}
                NodeName=n2 NodeAddr={self.hosts["n2"].addr}
                EnforcePartLimits=ALL
                PartitionName=main Nodes=ALL Default=YES MaxTime=4:00:00
                PartitionName=short Nodes=ALL MaxTime=10""",
        }
        for name, daemon in daemons.items():
            host = self.hosts[name]
            start = f"munged --log-file=/var/log/munge.log --seed-file=/run/munge/seed\n{daemon}"
            write_files(host.folder / "etc", {**etc, "rc.local": start})
            run_script(host.enter_as_root(), "chmod 600 /etc/munge/munge.key; . /etc/rc.local >&2")
        enter = self.hosts[login].enter_as_root()
        wait_until("Slurm's nodes are idle", lambda: run_script(enter, "sinfo -h -p main -o %T || true") == "idle\n")

    def call(self, method: str, host: str, *args: Any) -> Any:
        """Calls add_host or add_slurm, or a method of a Host."""
        if hasattr(Host, method):
            return getattr(self.hosts[host], method)(*args)
        return getattr(self, method)(host, *args)


def write_files(folder: Path, texts: dict[str, str]) -> None:
    for name, text in texts.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text("".join(line.strip() + "\n" for line in text.splitlines()))


def serve_calls() -> None:
    """Prints a greeting, and answers each line of input, which has the arguments of Lab.call in JSON."""
    if missing := find_missing():
        print(json.dumps({"Missing": missing}))
        return
    with Lab() as lab:
        print(json.dumps({"Dir": str(lab.dir), "Path": lab.env["PATH"]}), flush=True)
        for line in sys.stdin:
            print(json.dumps(lab.call(*json.loads(line))), flush=True)


if __name__ == "__main__":
    serve_calls()
