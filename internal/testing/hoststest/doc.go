// SPDX-License-Identifier: Apache-2.0

// Package hoststest starts SSH hosts and a Slurm that share no files with the test. It needs Linux and root.
//
//	lab := hoststest.New(t)
//	gpu1 := lab.AddHost("gpu1") // with lab.Env, `ssh gpu1` reaches it
//
// A host has a real sshd, the ordinary user [User], and its own files, processes, name and network. Of this machine
// it sees the system's programs, read-only and without /usr/local. Its Python has no packages, pip or ensurepip;
// `umount /usr/lib/python3/dist-packages` as root brings back the system's packages.
//
// Hosts reach each other by name and address. As on Debian, a host's own name is 127.0.1.1. They have no keys
// for each other, and reach neither this machine nor anything beyond it.
//
// All of it is in namespaces, which end with the test even if that is killed. hosts.py makes them, so that the
// Python tests and the benchmarks have the same hosts.
package hoststest
