// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package main

func hasFanotify() bool { return false }
