// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/worker/runner"
)

// The driver's library is the C library, which the image then lacks: no program starts unless the loader finds it.
const madeUpCDI = `---
cdiVersion: 0.5.0
kind: nvidia.com/gpu
devices:
  - name: GPU-a
    containerEdits:
      env: [OF_DEVICE=a]
      deviceNodes: [{path: /dev/made-up0, hostPath: /dev/zero, fileMode: 438}]
  - name: GPU-b
    containerEdits:
      deviceNodes: [{path: /dev/made-up1, hostPath: /dev/full}]
containerEdits:
  env: [NVIDIA_VISIBLE_DEVICES=void]
  deviceNodes: [{path: /dev/null}]
  mounts:
    - {hostPath: LIBC, containerPath: /opt/driver/libc.so.550.1, options: [ro, nosuid, nodev, bind]}
    - {hostPath: /bin/true, containerPath: /usr/bin/nvidia-smi, options: [ro, bind]}
  hooks:
    - {hookName: createContainer, path: /none, args: [nvidia-cdi-hook, create-symlinks, --link, "libc.so.6::/opt/driver/libcuda.so"]}
    - {hookName: createContainer, path: /none, args: [nvidia-cdi-hook, update-ldcache, --folder=/opt/driver]}
`

func TestImageGPUs(t *testing.T) {
	dir := t.TempDir()
	w := newWorker(t, User{}, func(o *Options) { o.cdiDirs = []string{dir} })
	c, s := w.image(t), w.slot(t, 0)
	i := slices.IndexFunc(imagePrograms(), func(path string) bool { return filepath.Base(path) == "libc.so.6" })
	cache, err := os.ReadFile(ldCachePath)
	if i < 0 || err != nil {
		t.Skip("this machine has no glibc")
	}
	libc := imagePrograms()[i]
	must(t, os.Remove(c.Root+libc))
	putFile(t, c.Root+ldCachePath, string(cache), 0o644)
	spec := strings.Replace(madeUpCDI, "LIBC", libc, 1)

	c.GPUs = []string{"GPU-a"}
	s.fails(t, shell(c, "true"), "no CDI specification of its GPUs: run `sudo nvidia-ctk cdi generate")
	for want, bad := range map[string]string{
		"nvidia.yaml: it has no device GPU-a": strings.Replace(spec, "GPU-a", "GPU-c", 1),
		"is outdated: stat /gone":             strings.Replace(spec, "/bin/true", "/gone", 1),
		"nvidia.yaml: [":                      spec + "}{",
	} {
		putFile(t, dir+"/nvidia.yaml", bad, 0o644)
		s.fails(t, shell(c, "true"), want)
	}
	putFile(t, dir+"/nvidia.yaml", spec, 0o644)
	task := shell(c, `nvidia-smi; stat -c %t:%T /dev/made-up*; echo $OF_DEVICE $NVIDIA_VISIBLE_DEVICES; LD_PRELOAD=libcuda.so /bin/true`)
	task.env = append(task.env, "NVIDIA_VISIBLE_DEVICES=GPU-a")
	s.prints(t, task, "1:5 a GPU-a")

	// A node that the task's cgroup hides is hidden under any name.
	limited, err := runner.New(runner.Options{})
	must(t, err)
	t.Cleanup(func() { must(t, limited.Close()) })
	if limited.HidesNodes() {
		other := *w
		other.run = limited
		task = shell(c, `true </dev/full; true </dev/made-up0`)
		task.limits.Hidden = runner.HideNodes([]string{"/dev/zero"})
		other.slot(t, 1).fails(t, task, "/dev/made-up0: Operation not permitted")
	}
}

// TestLDCache: the order is that of ldconfig, and a damaged cache loses only what is damaged.
func TestLDCache(t *testing.T) {
	cache, _ := os.ReadFile(ldCachePath) // none without glibc
	before := parseLDCache(cache)
	if after := parseLDCache(addToLDCache(cache, nil)); !slices.Equal(before, after) || len(cache) > 0 && len(before) == 0 {
		t.Errorf("%d entries of this machine have become %d, or changed their order", len(before), len(after))
	}
	added := []ldCacheEntry{{flags: 3, name: "libx.so.10", path: "/a"}, {flags: 3, name: "libx.so.9", path: "/b"}, {flags: 3, name: "libx.so", path: "/c"}}
	whole := addToLDCache([]byte("no cache"), []ldCacheEntry{added[2], added[0], added[1]})
	if got := parseLDCache(append([]byte("ld.so-1.7.0\x00\x00\x00\x00\x00"), whole...)); !slices.Equal(got, added) {
		t.Errorf("got %v", got)
	}
	for n := range whole {
		if got := parseLDCache(whole[:n]); !slices.Equal(got, added[:len(got)]) {
			t.Errorf("of %d bytes: %v", n, got)
		}
	}
}

func TestDriverLibrariesInImage(t *testing.T) {
	root, node := t.TempDir(), t.TempDir()
	putFile(t, root+"/usr/local/cuda-13/compat/libcuda.so.580.65.06", "", 0o644)
	putFile(t, root+"/other/libcuda.so.600.1", "", 0o644)
	putFile(t, root+"/usr/lib/libc.so.6", "", 0o644)
	must(t, os.Symlink("/usr/local/cuda-13", root+"/usr/local/cuda"))
	must(t, os.Symlink("/bin/sh", node+"/libcuda.so.1")) // any file for this processor
	image, err := openTree(root)
	must(t, err)
	defer image.close()
	for hook, want := range map[string]string{
		"enable-cuda-compat --host-driver-version=535.183.01":                                "/usr/local/cuda/compat/libcuda.so.580.65.06",
		"enable-cuda-compat --host-driver-version 535.1 --cuda-compat-container-root /other": "/other/libcuda.so.600.1",
		"enable-cuda-compat --host-driver-version=580.1":                                     "/driver/libcuda.so.1",
		"enable-cuda-compat --host-driver-version=1000.1":                                    "/driver/libcuda.so.1",
		"enable-cuda-compat": "/driver/libcuda.so.1",
		"chmod":              "/driver/libcuda.so.1",
	} {
		d := &gpuDriver{mounts: []runner.Mount{{Source: node, Target: "/driver"}}, libraryDirs: []string{"/usr/lib", "/driver"}}
		d.addHook(strings.Fields(hook))
		files, err := d.files(image)
		must(t, err)
		slices.SortFunc(files, func(a, b addedFile) int { return strings.Compare(a.Path, b.Path) })
		cache := slices.DeleteFunc(parseLDCache(files[0].Data), func(e ldCacheEntry) bool { return e.name != "libcuda.so.1" })
		if len(cache) != 1 || cache[0].path != want {
			t.Errorf("%s: the cache has %v, want %s", hook, cache, want)
		}
		if !strings.HasPrefix(string(files[1].Data), "include ") || string(files[2].Data) != filepath.Dir(want)+"\n" {
			t.Errorf("%s: ldconfig would not find %s first by %q", hook, want, files[1:])
		}
	}
}
