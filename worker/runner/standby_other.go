// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package runner

import "syscall"

// standby is empty here: an orphan does not become a child of this process.
type standby struct{}

func offerStandby(*orphans, *Spec, *syscall.ProcAttr) *standby { return nil }

func (*standby) runsProgramOf(*Spec) bool                 { return false }
func (*standby) becomeTask(*Task, *syscall.ProcAttr) bool { return false }
func (*standby) keep(cgroup, bool) bool                   { return false }
func (*standby) closeTaskEnd()                            {}
func (*standby) dismiss()                                 {}
