// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package main

import "os"

func main() {
	_, _ = os.Stderr.WriteString("task: it runs in network namespaces, which only Linux has\n")
	os.Exit(99)
}
