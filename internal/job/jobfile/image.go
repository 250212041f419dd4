// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

type container = *volleyv1.Container

// fromImage is the value of entrypoint, user and directory that stands for the image's own.
const fromImage = "image"

var imageFields = []field[container]{
	{
		key: "name", typ: "reference | path", def: "required",
		doc:     "An image of a registry, or one from `volley image load`; or a tar file (`docker save`, OCI) or directory, relative to the job file. A tag is resolved at submit, and a new digest runs all tasks again.",
		example: "name: python:3.12", read: readImageName,
	},
	{
		key: "entrypoint", typ: "list of words | image", def: "none",
		doc: "Words before the command, without placeholders. `image` or `true` is the image's ENTRYPOINT.", example: "entrypoint: image", read: readEntrypoint,
	},
	{
		key: "user", typ: "name | UID[:GID] | image", def: "the user of the task",
		doc: "Who the task is inside the image; `image` is its USER. Outside, even root is the user of the task.", example: "user: root",
		read: func(d *decoder, n *node, at string, c container) {
			var ok bool
			if c.User, ok = d.text(n, at); ok && !sharding.IsImageUser(c.User) {
				d.errorf(n, at, "write `root`, `1000` or `1000:1000`", "%s must be a name, UID or UID:GID, not %s", at, n.describe())
			}
		},
	},
	{
		key: "directory", typ: "path | image", def: "the task's working directory",
		doc: "Where the process starts; `image` is the image's WORKDIR. Inputs stay in VOLLEY_WORKDIR.", example: "directory: /app",
		read: func(d *decoder, n *node, at string, c container) {
			if !isFromImage(n) {
				c.Directory = readImagePath(d, n, at)
			}
		},
	},
	{
		key: "mounts", typ: "list", doc: "Paths of the node to show in the image: `SOURCE:TARGET`, `SOURCE:TARGET:ro`, or a mapping.", example: `mounts: ["/data:/data:ro"]`,
		read: readMounts,
	},
	{
		key: "sharedMemory", typ: "size", def: "half of the node's memory", doc: "Size of /dev/shm.", example: "sharedMemory: 8GiB",
		read: func(d *decoder, n *node, at string, c container) { c.SharedMemoryBytes, _ = d.size(n, at) },
	},
	{
		key: "readOnly", typ: "true | false", def: "false", doc: "Tasks cannot change the image's files. Otherwise a task's changes are gone when it ends.", example: "readOnly: true",
		read: func(d *decoder, n *node, at string, c container) { c.ReadOnly = d.boolean(n, at) },
	},
	{
		key: "login", typ: "worker | submitter", def: "worker", doc: "Whose `docker login` workers pull with. The submitter's is stored like a secret, and tasks do not get it.", example: "login: submitter",
		read: func(d *decoder, n *node, at string, _ container) {
			oneOf(d, n, at, false, []string{"worker", "submitter"}, []bool{false, true})
		},
	},
}

var mountFields = []field[*volleyv1.Mount]{
	{
		key: "source", typ: "path", def: "an empty directory", doc: "File or directory of the node, relative to the job file.", example: "source: data",
		read: func(d *decoder, n *node, at string, m *volleyv1.Mount) { m.Source = readPlainPath(d, n, at) },
	},
	{
		key: "target", typ: "path", def: "required", doc: "Absolute path in the image.", example: "target: /data",
		read: func(d *decoder, n *node, at string, m *volleyv1.Mount) { m.Target = readImagePath(d, n, at) },
	},
	{
		key: "readOnly", typ: "true | false", def: "false", doc: "Tasks cannot write there.", example: "readOnly: true",
		read: func(d *decoder, n *node, at string, m *volleyv1.Mount) { m.ReadOnly = d.boolean(n, at) },
	},
	{
		key: "size", typ: "size", def: "on disk", doc: "Puts an empty directory in memory, and limits it.", example: "size: 1GiB",
		read: func(d *decoder, n *node, at string, m *volleyv1.Mount) { m.SizeBytes, _ = d.size(n, at) },
	},
}

func readImage(d *decoder, n *node, at string, s jobSpec) {
	s.Container = &volleyv1.Container{Image: &volleyv1.Image{}}
	if n.isScalar() {
		readImageName(d, n, at, s.Container)
	} else if readFields(d, n, at, imageFields, s.Container) {
		requireKeys(d, n, at, imageFields, "name")
	}
}

func readImageName(d *decoder, n *node, at string, c container) {
	c.Image.Name = readPlainPath(d, n, at)
}

// isFromImage reports whether a value, which may be nil, asks for the image's own.
func isFromImage(n *node) bool {
	return n != nil && (n.kind == kindString && n.text == fromImage || n.kind == kindBool && n.b)
}

func readEntrypoint(d *decoder, n *node, at string, c container) {
	switch {
	case isFromImage(n), n.kind == kindBool, n.kind == kindList && len(n.items) == 0, n.kind == kindString && n.text == "":
	case n.kind == kindString:
		d.errorf(n, at, "write [program, argument, …], or `image` for the image's ENTRYPOINT", "%s must be a list of words, not text", at)
	default:
		c.Entrypoint = d.argv(n, at)
	}
}

// readPlainPath reads a name or path that is the same for all tasks. It returns "" after an error.
func readPlainPath(d *decoder, n *node, at string) string {
	text, ok := d.text(n, at)
	switch {
	case !ok:
	case text == "":
		d.errorf(n, at, "", "%s is empty", at)
	case hasPlaceholder(text):
		d.errorf(n, at, "it is the same for all tasks", "%s: %s contains a placeholder", at, n.describe())
	default:
		return text
	}
	return ""
}

// readImagePath reads an absolute path in the image.
func readImagePath(d *decoder, n *node, at string) string {
	text := readPlainPath(d, n, at)
	if text != "" && !path.IsAbs(text) {
		d.errorf(n, at, "begin it with /", "%s must be an absolute path in the image, not %s", at, n.describe())
	}
	return path.Clean(text)
}

func readMounts(d *decoder, n *node, at string, c container) {
	items, _ := d.list(n, at, "mounts")
	for i, it := range items {
		m, at := &volleyv1.Mount{}, indexPath(at, i)
		if it.isScalar() {
			readShortMount(d, it, at, m)
		} else if readFields(d, it, at, mountFields, m) {
			requireKeys(d, it, at, mountFields, "target")
		}
		c.Mounts = append(c.Mounts, m)
	}
}

// readShortMount reads SOURCE:TARGET[:ro], as `docker run --volume` has it.
func readShortMount(d *decoder, n *node, at string, m *volleyv1.Mount) {
	text := readPlainPath(d, n, at)
	parts := strings.Split(text, ":")
	switch {
	case text == "":
	case len(parts) == 1 && path.IsAbs(text):
		d.errorf(n, at, "write "+clip(text, 60)+":"+clip(text, 60)+" for the same path, or `{target: "+clip(text, 60)+"}` for an empty directory", "%s: %s has no target", at, n.describe())
	case len(parts) < 2 || len(parts) > 3 || parts[0] == "":
		d.errorf(n, at, "for a path with a colon, write `{source: …, target: …}`", "%s must be SOURCE:TARGET or SOURCE:TARGET:ro, not %s", at, n.describe())
	case !path.IsAbs(parts[1]):
		d.errorf(n, at, "begin it with /", "%s: the target must be an absolute path in the image, not %q", at, clip(parts[1], 60))
	case len(parts) == 3 && parts[2] != "ro" && parts[2] != "rw":
		d.errorf(n, at, "write ro or rw", "%s: unknown option %q", at, clip(parts[2], 60))
	default:
		m.Source, m.Target, m.ReadOnly = parts[0], path.Clean(parts[1]), len(parts) == 3 && parts[2] == "ro"
	}
}

// imageNameNode returns the name of the job's image, or nil, and the path of its key.
func imageNameNode(root *node) (*node, string) {
	n := root.get("image")
	if n == nil || n.isScalar() {
		return n, "image"
	}
	return n.get("name"), "image.name"
}

// runsImageCommand reports whether the job has an image and names no program, so that the image's runs.
func runsImageCommand(root *node) bool {
	hasProgram := func(n *node) bool { return n.entry("run") != nil || n.entry("command") != nil }
	return root.entry("image") != nil && !hasProgram(root) && !slices.ContainsFunc(listItems(root.get("multiNode").get("groups")), hasProgram)
}

// The flags that override the image. Paths in them are relative to the current directory.
const (
	imageFlag = "--image"
	mountFlag = "--mount"
)

// expandImage turns `image: NAME` into `image: {name: NAME}`, so that flags can add keys.
func expandImage(root *node) {
	if e := root.entry("image"); e != nil && e.val.isScalar() && e.val.kind != kindNull {
		key := *e.key
		key.text = "name"
		e.val = &node{kind: kindMap, src: e.val.src, line: e.val.line, col: e.val.col, entries: []entry{{&key, e.val}}}
	}
}

// overrideImage replaces the name of the job's image, and keeps its other keys.
func overrideImage(root *node, name string) {
	val := &node{kind: kindString, src: newSource(imageFlag, name), line: 1, col: 1, text: name}
	if image := root.get("image"); image != nil && image.kind == kindMap {
		image.set("name", val)
	} else {
		root.set("image", val)
	}
}

// addMounts appends mounts of the form SOURCE:TARGET[:ro] to those of the job.
func addMounts(root *node, mounts []string) []Diagnostic {
	for _, text := range mounts {
		val := &node{kind: kindString, src: newSource(mountFlag, text), line: 1, col: 1, text: text}
		expandImage(root)
		image := root.get("image")
		if image == nil {
			return []Diagnostic{val.diag("", "a mount needs an image", "add --image NAME; without one, tasks see the files of their node")}
		}
		if image.get("mounts") == nil {
			image.set("mounts", &node{kind: kindList, src: val.src, line: 1, col: 1})
		}
		list := image.get("mounts")
		list.items = append(list.items, val)
	}
	return nil
}
