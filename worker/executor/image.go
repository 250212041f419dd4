// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/worker/imagestore"
	"github.com/volley-batch/volley/worker/runner"
)

// maxLinkHops bounds the symbolic links that are followed from a file of the node, as Linux does.
const maxLinkHops = 40

// Image is the container image of a job, held on this node until Release. It is immutable.
type Image struct {
	err       error // every task fails with it
	held      *imagestore.Image
	container runner.Container
	samePaths []string // of the node, mounted at the same path
	// submitDir is "VOLLEY_SUBMIT_DIR=…" if that directory is mounted. Otherwise the variable is not set:
	// what a task wrote there would go into the image, and be lost without a word.
	submitDir string
}

// Failed reports whether the image is not available, so that its tasks fail.
func (im *Image) Failed() bool { return im.err != nil }

// Release allows the image to be deleted. im may be nil.
func (im *Image) Release() {
	if im != nil && im.held != nil {
		im.held.Release()
	}
}

// shows reports whether tasks find the node's path at the same path in the image.
func (im *Image) shows(path string) bool {
	return slices.ContainsFunc(im.samePaths, func(dir string) bool { return isWithin(path, dir) })
}

// containerWith returns the container for a task with these GPUs.
func (im *Image) containerWith(gpus []string) *runner.Container {
	gpus = slices.DeleteFunc(gpus, func(uuid string) bool { return uuid == "" }) // declared by --gpus alone
	if len(gpus) == 0 {
		return &im.container
	}
	c := im.container
	c.GPUs, c.Key = gpus, c.Key+" "+strings.Join(gpus, " ")
	return &c
}

// appendShown appends what must be shown in the image for a task to open the node's file at path: its
// directory, so that a million files need few mounts, or the file alone where that would cover files of the
// image or show the directory secret (empty: none). The targets of symbolic links are added too.
func (im *Image) appendShown(list []string, path, secret string) []string {
	for range maxLinkHops {
		dir := filepath.Dir(path)
		switch {
		case len(list) > 0 && list[len(list)-1] == dir, im.shows(path):
		case isWithin(secret, dir) || !hasRoomAt(im.container.Root, dir):
			list = append(list, path)
		default:
			list = append(list, dir)
		}
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		if path = filepath.Clean(target); !filepath.IsAbs(target) {
			path = filepath.Join(dir, target)
		}
	}
	return list
}

// hasRoomAt reports whether a directory can be mounted at dir without covering anything that a task needs
// of the image at root.
func hasRoomAt(root, dir string) bool {
	if slices.Contains([]string{"/", "/tmp", "/var/tmp", "/dev", "/dev/shm"}, dir) {
		return false
	}
	f, err := os.OpenInRoot(root, dir[1:])
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer f.Close()
	names, _ := f.Readdirnames(1) // an empty directory gives io.EOF
	info, err := f.Stat()
	return err == nil && info.IsDir() && len(names) == 0
}

// isWithin reports whether path is dir or lies below it. Both are clean and absolute.
func isWithin(path, dir string) bool {
	return path == dir || strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}
