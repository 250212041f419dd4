// SPDX-License-Identifier: Apache-2.0

// Package projecttest makes the folder in which a user works, for tests and benchmarks of what Volley costs there: a git
// project with tracked files and a Python environment. An empty folder would hide what is spent on those.
//
// It needs git and python3, and no network: the packages of an environment are made up. Each project has its own caches
// and settings, and is removed when its test ends. The benchmarks in Python have bench/project/user_project.py.
package projecttest
