// SPDX-License-Identifier: Apache-2.0

// Package envbuild gives a job its Python environment on a node. [Provide] takes the first of these that will do: the
// node's own Python, the submitter's environment as it is, and one that is built from the job's recipe. The client has
// chosen what the job says about its environment (addEnvironment in internal/job/jobfile/environment.go).
//
// A build runs uv, pip or conda, and resolves nothing itself. It happens once for each recipe, in an entry of the
// host's cache, which is used only when it is complete:
//
//	env/    the environment
//	files/  the recipe's files, in which editable packages are built
//	tools/  uv and pip, if the node has none
//
// A job with GPUs whose PyTorch could not use them gets a second entry, with another build of the same version
// (provideFittingTorch in torch_install.go). The recipe does not change, and so neither does the identity of a result.
// Nothing is tried for a release that is known to have no such build, and a search in vain is remembered.
//
// A list from another platform may have packages that this one lacks. The well-known ones of macOS are dropped at once
// (mac_packages.go), and others when they fail, unless the job imports them (partial_install.go).
//
// Packages run code when they are built. So where tasks have a sandbox, all commands of a build run in
// a [Sandbox], and this process writes to the entry only before the first of them.
//
// Provide blocks until the build has ended, and may be called concurrently, also by other processes. Installers end
// with this process, however it ends.
//
// The node's own Python will do if it has the job's imports. An import in `try` does not count. One in a branch, or in a
// function other than main, counts only on a node that has none of the job's modules. If a build fails, the node's tasks
// fail with the installer's last lines, or first try the node's own Python if that may be enough. The next run builds
// again. Without .python-version, a recipe from a file prefers the submitter's version and falls back to the node's. uv or
// conda fetches a Python that the node lacks. The `variables` of an environment.yml apply only if `environment` names the
// file.
//
// Unless a setting names an index, builds of PyTorch such as +cu126 come from download.pytorch.org. A fitting build is
// also looked for beside an index whose address ends like /cpu or /cu130, and last on PyPI. Only the user's own indexes are
// asked for builds that PyTorch has not published. The node's own Python, and an environment that the job makes itself,
// are never changed.
package envbuild
