// SPDX-License-Identifier: Apache-2.0

// Package proxyenv sets the variables that lead a task to its worker's proxy in a way that can be undone.
//
// The proxy and its files end with the task or its job. So whatever may last longer gets the task's own variables
// back: a job that the task submits, and a shell in the directory of a failed task.
package proxyenv
