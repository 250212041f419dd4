// SPDX-License-Identifier: Apache-2.0

// Package gpulib knows the libraries through which programs use GPUs, and which of their builds work with a driver.
//
// One table has PyTorch's builds by release and compute capability (torch_builds.go). It needs a look at
// each new release. Until then that release is taken to have every build that the driver could run.
//
// It judges an installed library by its files, and never runs it. [FindObstacle] and [ReadTorchCUDA] block on the disk.
// A task may have named their paths, so nothing but a version number gets from a file into a result.
package gpulib
