// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package folderlog

import (
	"errors"
	"os"
	"time"
)

// watcher reports nothing on systems without inotify.
type watcher struct{}

func newWatcher() *watcher { return &watcher{} }

func (*watcher) watchFolder(*os.File) (int32, error) { return 0, errors.ErrUnsupported }

func (*watcher) readEvents() (events []folderEvent, isComplete bool) { return nil, false }

func (*watcher) awaitEvent(limit time.Duration) { time.Sleep(limit) }

func (*watcher) close() {}
