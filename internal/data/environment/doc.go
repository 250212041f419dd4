// SPDX-License-Identifier: Apache-2.0

// Package environment identifies and packs directories of installed packages:
// Python virtual environments, conda prefixes and node_modules. They have ten
// thousand files and more, so one that travels is sent as one tar archive.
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
// The identity covers the content of every file, but Sum reads few. It takes the
// digests that pip, uv and conda have recorded, for the files whose size and times
// show no change since the install. npm records none, so node_modules is read.
//
// Sum caches its result in the user's cache directory, keyed by the names,
// sizes, times and inodes of all files, so that the next call reads no
// contents. Calls block on the disk until their context ends, and may run
// concurrently.
package environment
