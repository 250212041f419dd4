// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package taskreads

// folderWatch sees nothing on systems without inotify.
type folderWatch struct{ supervisorPID func() int }

func (*folderWatch) addFolder(*subscriber, string, string) bool { return false }

func (*folderWatch) addSubfolder(*subscriber, string, string) {}

func (*folderWatch) removeFolders(*subscriber) {}

func (*folderWatch) takeOpens(*subscriber, bool) (map[openEvent]bool, bool) { return nil, true }

func (*folderWatch) close() {}

func (*folderWatch) openAsWorker() {}
