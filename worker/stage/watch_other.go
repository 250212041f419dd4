// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package stage

// Watcher does nothing on systems without inotify.
type Watcher struct{}

type watch struct{}

func (w *Watcher) watch(*Tree, string) *watch { return nil }

// Close does nothing.
func (w *Watcher) Close() {}

func (h *watch) add(string, *entry) bool { return true }

func (h *watch) remove(string) {}

func (h *watch) drain() {}

func (h *watch) close() {}
