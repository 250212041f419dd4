// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// containerTool starts a container for each task, by xargs.
type containerTool struct {
	a *arena
	// command runs /bin/true in the image. In it, {} is the number of the task.
	command []string
}

func (c *containerTool) run(ctx context.Context, _ row, n int) (sample, error) {
	_, s, err := c.a.runTimed(ctx, strings.NewReader(numbers(n)), "xargs", append([]string{"-P", strconv.Itoa(c.a.slots), "-I", "{}"}, c.command...)...)
	return s, err
}

func (c *containerTool) close() error { return nil }

// containerTools are the contestants that run images. Each has as many tasks as fit into a few seconds.
func containerTools() []contestant {
	return []contestant{
		newContainerTool(contestant{
			Name: "podman", Settings: "`podman run --rm` with runc for each task, by `xargs -P SLOTS`; the image is imported before", tasks: map[row]int{rowImage: 40},
		}, func(*arena) string { return "podman" }, preparePodman),
		newContainerTool(contestant{
			Name: "Apptainer", Settings: "`apptainer exec --no-privs` of a directory for each task, by `xargs -P SLOTS`", tasks: map[row]int{rowImage: 60},
		}, func(a *arena) string { return a.apptainer }, prepareApptainer),
		newContainerTool(contestant{
			Name: "runc", Settings: "`runc run` of one prepared, read-only bundle for each task, by `xargs -P SLOTS`", tasks: map[row]int{rowImage: 150},
		}, func(*arena) string { return "runc" }, prepareRunc),
	}
}

// newContainerTool completes a contestant. prepare gets the image's root directory, and returns containerTool.command.
func newContainerTool(c contestant, program func(*arena) string, prepare func(context.Context, *arena, string) ([]string, error)) contestant {
	c.Durable = nothingDurable
	c.find = func(ctx context.Context, a *arena) (string, error) {
		out, _, err := a.runTimed(ctx, nil, program(a), "--version")
		return firstLine(out), err
	}
	c.open = func(ctx context.Context, a *arena) (instance, error) {
		root, err := buildImage(ctx, a)
		if err != nil {
			return nil, err
		}
		tool := &containerTool{a: a}
		if tool.command, err = prepare(ctx, a, root); err != nil {
			return nil, err
		}
		// What a tool sets up at its first use is not counted.
		_, err = tool.run(ctx, rowImage, 1)
		return tool, err
	}
	return c
}

// buildImage makes a root directory with /bin/true, /bin/sh and their libraries, and returns its path.
func buildImage(ctx context.Context, a *arena) (string, error) {
	root := filepath.Join(a.dir, "rootfs")
	files := []string{"/bin/true", "/bin/sh"}
	// ldd fails for a static program, and still lists the libraries of the other.
	libraries, _, _ := a.runTimed(ctx, nil, "ldd", files...)
	for word := range strings.FieldsSeq(libraries) {
		if strings.HasPrefix(word, "/") && !strings.HasSuffix(word, ":") {
			files = append(files, word)
		}
	}
	// With the loader's cache, the program finds its libraries as fast as outside.
	if isFile("/etc/ld.so.cache") {
		files = append(files, "/etc/ld.so.cache")
	}
	content := map[string][]byte{"/etc/passwd": []byte("root:x:0:0:root:/root:/bin/sh\n"), "/etc/group": []byte("root:x:0:\n")}
	var err error
	for _, file := range files {
		if content[file], err = os.ReadFile(file); err != nil {
			return "", fmt.Errorf("build the image: %w", err)
		}
	}
	for _, dir := range []string{"dev", "proc", "sys", "tmp"} {
		err = errors.Join(err, os.MkdirAll(filepath.Join(root, dir), 0o755))
	}
	for file, data := range content {
		path := filepath.Join(root, file)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, 0o755)) // some are programs
	}
	return root, err
}

func preparePodman(ctx context.Context, a *arena, root string) ([]string, error) {
	const image = "localhost/bench:1"
	archive := filepath.Join(a.dir, "image.tar")
	if _, _, err := a.runTimed(ctx, nil, "tar", "-C", root, "-cf", archive, "."); err != nil {
		return nil, err
	}
	dir := filepath.Join(a.dir, "podman")
	podman := []string{
		"podman", "--root", dir, "--runroot", dir + "-run", "--tmpdir", dir + "-tmp", "--cgroup-manager", "cgroupfs", "--events-backend", "none",
		// crun refuses machines with both versions of cgroups. The mount would keep the directory from being removed.
		"--runtime", "runc", "--storage-driver", "overlay", "--storage-opt", "overlay.skip_mount_home=true",
	}
	if _, _, err := a.runTimed(ctx, nil, podman[0], append(podman[1:], "import", "--quiet", archive, image)...); err != nil {
		return nil, err
	}
	// Its default limits are above the hard limits of some machines. With no-conmon its monitor stays in the
	// control group whose CPU time is counted.
	return append(podman, "run", "--rm", "--pull", "never", "--network", "host", "--cgroups", "no-conmon",
		"--ulimit", "nofile=1024:1024", "--ulimit", "nproc=1000:1000", image, "/bin/true"), nil
}

func prepareApptainer(_ context.Context, a *arena, root string) ([]string, error) {
	// Without --no-privs it wants every capability for root, and fails on machines where root lacks one.
	return []string{a.apptainer, "--silent", "exec", "--no-privs", root, "/bin/true"}, nil
}

func prepareRunc(_ context.Context, a *arena, root string) ([]string, error) {
	type object = map[string]any
	config, err := json.Marshal(object{
		"ociVersion": "1.0.2",
		"root":       object{"path": root, "readonly": true},
		"process":    object{"args": []string{"/bin/true"}, "cwd": "/", "user": object{"uid": 0, "gid": 0}, "noNewPrivileges": true},
		"mounts": []object{
			{"destination": "/proc", "type": "proc", "source": "proc"},
			{"destination": "/dev", "type": "tmpfs", "source": "tmpfs"},
			{"destination": "/sys", "type": "sysfs", "source": "sysfs", "options": []string{"ro"}},
		},
		"linux": object{"namespaces": []object{{"type": "mount"}, {"type": "pid"}, {"type": "ipc"}, {"type": "uts"}}},
	})
	if err == nil {
		err = os.WriteFile(filepath.Join(a.dir, "config.json"), config, 0o600)
	}
	return []string{"runc", "--root", filepath.Join(a.dir, "runc"), "run", "--bundle", a.dir, "bench-peers-{}"}, err
}

// apptainerIn is the path of the program that installApptainer installs.
func apptainerIn(scratch string) string {
	return filepath.Join(scratch, "apptainer", "bin", "apptainer")
}

// installApptainer takes conda-forge's build: Debian 12 has none.
func installApptainer(ctx context.Context, scratch string) error {
	if isFile(apptainerIn(scratch)) {
		return nil
	}
	fmt.Println("installing Apptainer")
	return call(ctx, "micromamba", "create", "-q", "-y", "-p", filepath.Join(scratch, "apptainer"), "--override-channels", "-c", "conda-forge", "apptainer=1.4.5")
}
