// SPDX-License-Identifier: Apache-2.0

// Package gpuwatch finds tasks that hold GPUs without using them, and programs from which the node's GPUs are hidden.
// It also names tasks that have joined others on a busy GPU.
//
// Whether a GPU is used is measured. A task without measurements is named only if none of its libraries can use a GPU.
// The likely cause comes from the GPU libraries of the job, which are known from three
// sources: the client has read the program's source, Python's hook reports imports, and /proc shows what is mapped.
//
// A finding goes two ways. While a task runs, an [Inspector] makes it a warning, which is not journaled and ends when the
// task uses its GPUs after all. When a task succeeds, [Job.EndTask] makes it a remark, which stays with the result.
// How long each finding must last is decided by one table (isWarningDue in underuse.go).
//
// A PyTorch that cannot use the GPUs is named before the first task, if the worker can tell which one tasks will import
// ([Job.ExamineTorch]). A task that fails with such a library gets the finding too, outside its reason.
//
// The times of short tasks add up as long as they all show the same. A job that chooses the CPU, or sets
// CUDA_VISIBLE_DEVICES, is not told of hidden GPUs. A program without a known Python library is recognised by cuBLAS, cuDNN
// or cuFFT.
//
// A [Job] is safe for concurrent use, and an Inspector is for one goroutine. Both may block on the disk.
package gpuwatch
