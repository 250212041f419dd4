// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
)

// ProbeImages says whether this user could run tasks in images, by mounting an empty one in the directory
// dir, which should be on the file system of the worker's data. It takes some 20 ms and leaves nothing there.
func ProbeImages(dir string) *volleyv1.ImageSupport {
	home, err := os.MkdirTemp(dir, "volley-probe-")
	if err == nil {
		defer os.RemoveAll(home)
		home, err = filepath.Abs(home)
	}
	if err != nil {
		return &volleyv1.ImageSupport{Refusal: "cannot try to mount an image: " + err.Error()}
	}
	s := Unconfined(Options{Home: home})
	s.triesImagesLate = false
	support := s.Images()
	if _, err := os.Stat("/dev/nvidiactl"); err == nil {
		support.GpuRefusal = GPURefusal()
	}
	return support
}

// probeImages mounts an empty image as for a task. The error is for users, and has the remedy.
func probeImages(s *Sandbox) error {
	if err := tryEmptyImage(s); err != nil {
		return fmt.Errorf("%s (%w)", explainNoImages("/", s.own.uid == 0, err), err)
	}
	return nil
}

func tryEmptyImage(s *Sandbox) (err error) {
	id := s.own
	if s.switchesUser {
		if id, err = s.identity(0); err != nil {
			return err
		}
	}
	site := imageSite{Home: s.opts.Home}
	dir, err := site.makeDir()
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return nil // that passes, and the answer is kept
	}
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	// On a thread of its own, which is the parent of a helper.
	return onThread(func() error {
		h, err := newImageHost(&enclosure{box: s, id: id}, false)
		if err != nil {
			return err
		}
		return errors.Join(h.tryBuild(&runner.Container{Key: "probe", Root: dir}), h.close())
	})
}

// explainNoImages names the likely reason for err, and the remedy. root is "/" except in tests.
func explainNoImages(root string, isRoot bool, err error) string {
	exists := func(path string) bool {
		_, err := os.Stat(filepath.Join(root, path))
		return err == nil
	}
	says := func(e unix.Errno) bool { return strings.Contains(err.Error(), e.Error()) } // a helper's errors are text
	forbidden := forbiddenUserNamespaces(root)
	switch {
	// ENOSPC is the limit of namespaces, which also binds a root that needs a helper (clone(2)).
	case forbidden != "" && (!isRoot || says(unix.ENOSPC)):
		return forbidden
	case says(unix.ENODEV):
		return "the kernel has no overlay file system: load it with `modprobe overlay`"
	case exists("/.dockerenv") || exists("/run/.containerenv") || exists("/var/run/secrets/kubernetes.io"):
		return "volley runs in a container that may not mount: start that with --privileged, or run volley on the machine itself"
	case says(unix.ENOSYS):
		return "images need Linux 5.12 or later"
	case !isRoot:
		return "this user may not mount in a user namespace: run volley as root, or allow that in the machine's security policy"
	default:
		return "this process cannot mount an image: it needs CAP_SYS_ADMIN, and a root directory that is neither a chroot nor an initramfs"
	}
}

// forbiddenUserNamespaces names a setting that keeps users other than root from mounting in a user namespace,
// and the remedy; empty: none is known. root is "/" except in tests.
func forbiddenUserNamespaces(root string) string {
	read := func(path string) string {
		b, _ := os.ReadFile(filepath.Join(root, path)) // most kernels lack some of them
		return strings.TrimSpace(string(b))
	}
	switch {
	case read("/proc/sys/user/max_user_namespaces") == "0":
		return "user namespaces are switched off: run `sudo sysctl user.max_user_namespaces=15000`"
	case read("/proc/sys/kernel/unprivileged_userns_clone") == "0":
		return "user namespaces are for root only: run `sudo sysctl kernel.unprivileged_userns_clone=1`, or volley as root"
	// Ubuntu 24.04 lets a program without a profile create one, and refuses it all capabilities there.
	case read("/proc/sys/kernel/apparmor_restrict_unprivileged_userns") == "1" && read("/proc/self/attr/apparmor/current") == "unconfined":
		program, err := os.Executable() // without symbolic links
		if err != nil {
			program = "/usr/bin/volley"
		}
		return "AppArmor keeps volley from using a user namespace: " + describeAppArmorRemedy(program, isOnlyRoots(program))
	}
	return ""
}
