// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/bootid"
)

// onNetwork ends the identity of a folder on a network file system.
const onNetwork = "on the network"

// FolderIdentity returns a text by which other machines know the very folder dir, for BatchScript.folder_identity.
// It is empty if that cannot be told.
func FolderIdentity(dir string) string {
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return ""
	}
	if isOnNetwork(dir) { // each machine numbers such a device in its own way
		return fmt.Sprintf("inode %d %s", stat.Ino, onNetwork)
	}
	boot := bootid.Read()
	if boot == "" {
		return ""
	}
	return fmt.Sprintf("inode %d on device %d of boot %s", stat.Ino, stat.Dev, boot)
}

// folders says where a script works.
type folders struct {
	// submitted is the folder of the submit on the submitter's machine. top is that folder, or its copy on this node.
	submitted, top string
	// start is where the script starts.
	start string
}

// chooseFolders needs the folder in which the worker has started the task, and the value of --chdir.
func chooseFolders(job *Job, taskDir, chdir string) folders {
	f := folders{submitted: job.SubmitDir, top: job.SubmitDir, start: taskDir}
	if job.HasWorkdir {
		return f
	}
	if !canWorkIn(job.SubmitDir, job.Script.GetFolderIdentity()) {
		f.top = taskDir
	}
	f.start = f.top
	f.start = f.resolve(chdir)
	return f
}

func canWorkIn(dir, identity string) bool {
	return isSameFolder(FolderIdentity(dir), identity) && unix.Access(dir, unix.W_OK|unix.X_OK) == nil
}

// IsOnNetwork reports whether a result of FolderIdentity is that of a folder on a network file system.
func IsOnNetwork(identity string) bool { return strings.HasSuffix(identity, onNetwork) }

// isSameFolder compares two results of FolderIdentity for one path. A file server has on its own disk what others mount.
func isSameFolder(a, b string) bool {
	inodeOfA, _, _ := strings.Cut(a, " on ")
	inodeOfB, _, _ := strings.Cut(b, " on ")
	isMounted := IsOnNetwork(a) || IsOnNetwork(b)
	hasSameInode := a != "" && inodeOfA == inodeOfB
	return hasSameInode && (a == b || isMounted)
}

func (f folders) isCopy() bool { return f.top != f.submitted }

// resolve returns where a path of an option is on this node.
func (f folders) resolve(path string) string {
	if !filepath.IsAbs(path) {
		return filepath.Join(f.start, path)
	}
	return movePath(path, f.submitted, f.top)
}

// movePath returns the counterpart below `to` of a path at or below `from`, and any other path as it is.
func movePath(path, from, to string) string {
	rest, isBelow := strings.CutPrefix(path+"/", from+"/")
	if !isBelow || from == "" {
		return path
	}
	return filepath.Join(to, rest)
}

// enter makes start the folder of this process. A copy of the project lacks the folders that had no files.
func (f folders) enter() error {
	if f.isCopy() && strings.HasPrefix(f.start, f.top+"/") {
		if err := os.MkdirAll(f.start, 0o777); err != nil {
			return err
		}
	}
	return os.Chdir(f.start)
}
