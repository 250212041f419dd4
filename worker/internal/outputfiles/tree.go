// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"io/fs"
	"os"
	"path"
	"strings"
)

// maxLinks is how many links one path may pass, as in Linux.
const maxLinks = 40

// tree reads below the directory in which a process starts. Unlike an os.Root it follows absolute links too, if
// they stay below.
type tree struct {
	root *os.Root
	// paths are the absolute ones by which the process may know the directory.
	paths []string
	// onLink is called with each link that is followed; it may be nil.
	onLink func(name string)
}

func (t tree) Stat(name string) (fs.FileInfo, error) { return t.root.Stat(t.resolveLinks(name)) }

func (t tree) Lstat(name string) (fs.FileInfo, error) {
	return t.root.Lstat(path.Join(t.resolveLinks(path.Dir(name)), path.Base(name)))
}

func (t tree) Open(name string, flags int) (*os.File, error) {
	return t.root.OpenFile(t.resolveLinks(name), os.O_RDONLY|flags, 0)
}

// resolveLinks returns the path that name leads to. It is root that refuses one outside.
func (t tree) resolveLinks(name string) string {
	done := "."
	for links := 0; name != "" && links < maxLinks; {
		var element string
		element, name, _ = strings.Cut(name, "/")
		target, err := t.root.Readlink(path.Join(done, element))
		if err != nil { // it is no link
			done = path.Join(done, element)
			continue
		}
		if t.onLink != nil {
			t.onLink(path.Join(done, element))
		}
		for _, dir := range t.paths {
			if below, ok := strings.CutPrefix(target, dir+"/"); ok {
				done, target = ".", below
			}
		}
		if path.IsAbs(target) {
			return target
		}
		name, links = target+"/"+name, links+1
	}
	return path.Join(done, name)
}
