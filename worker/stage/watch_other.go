// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package stage

import "io/fs"

// Watcher does nothing on systems without inotify.
type Watcher struct{}

type watch struct{}

func (w *Watcher) watch(*Tree, string) *watch { return nil }

// Close does nothing.
func (w *Watcher) Close() {}

func (h *watch) add(string, int) bool { return true }

func (h *watch) drain() {}

func (h *watch) close() {}

// changeTime is not needed here, where trees are not reused.
func changeTime(fs.FileInfo) int64 { return 0 }
