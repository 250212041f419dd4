// SPDX-License-Identifier: Apache-2.0

// Package environment packs directories of installed packages: Python virtual
// environments, conda prefixes and node_modules. Tasks only read them, and they
// have ten thousand files and more, so each is sent as one tar archive.
//
// The same files give the same archive, whoever packs them and when. Files that
// contain the absolute path of the environment, or of a project installed with
// `pip install -e .`, are rewritten so that the environment works wherever it
// is unpacked beside the project: the `#!` lines of scripts in bin, activate,
// .pth files and setuptools' finders.
//
// A job's identity uses Summary.Identity, not the archive's digest, because
// compiled files and times change with use. A moved environment also has
// an [IdentityBeforeMove], by which it is compared with earlier jobs.
//
// Sum caches its result in the user's cache directory, keyed by the names,
// sizes, times and inodes of all files, so that the next call reads no
// contents. Calls block on the disk until their context ends, and may run
// concurrently.
package environment
