// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxPathsInspected is how many paths are searched for symbolic links.
const maxPathsInspected = 20_000

// ownPaths collects Container.shown_paths: the user's folders that a job in an image names, or names files of.
type ownPaths struct {
	*projectDir
	inspected, shown map[string]bool
}

// showOwnPaths fills Container.shown_paths for a job with size tasks. Places to write are left to mounts.
func showOwnPaths(ctx context.Context, programs *programInputs, root *node, size uint64) {
	namer := &pathNamer{projectDir: programs.projectDir, spec: programs.spec, items: programs.inputs.items, paths: map[string]*namedPath{}, ignoresHome: true}
	namer.addAllTexts(size)
	own := newOwnPaths(programs.projectDir)
	home, _ := own.o.Getenv("HOME")
	for _, abs := range slices.Sorted(maps.Keys(namer.paths)) {
		switch folder := provenance.FixedPartOf(abs); {
		case namer.paths[abs].written, namer.paths[abs].why == "": // the latter is an input, by its relative path
		case abs == home && home != "/root" && namer.paths[abs].expected && !own.isMounted(abs): // images have their own /root
			programs.report.warn(root.get("image").location(), finding.PathNotInImage.NewWithRemedy(abs,
				fmt.Sprintf("your home, %s, is not in the image", namer.paths[abs].why), "name a folder in it, or "+mountAdvice(abs, ":ro")))
		case folder == abs || own.mayShow(folder):
			own.addPath(folder)
		default:
			for _, match := range project.Glob(abs) {
				own.addPath(match)
			}
		}
	}
	own.addRecords(ctx, programs.spec, programs.data)
	own.storePaths(programs.report, root)
}

func newOwnPaths(dir *projectDir) *ownPaths {
	own := &ownPaths{projectDir: dir, inspected: map[string]bool{}, shown: map[string]bool{}}
	for _, abs := range dir.container.GetShownPaths() {
		own.shown[abs] = true
	}
	return own
}

// addRecords adds the paths in the cells of a map's table. It reads all of it only if the first records have any.
func (own *ownPaths) addRecords(ctx context.Context, spec *volleyv1.JobSpec, data *mapData) {
	if data == nil || spec.GetSpace().GetMap().GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES {
		return
	}
	hasOwn := false
	visit := func(_ uint64, path string) {
		if filepath.IsAbs(path) {
			hasOwn = hasOwn || own.mayShow(path)
			own.addPath(filepath.Clean(path))
		}
	}
	err := visitPathsInRecords(ctx, data, maxRecordsChecked, visit)
	if err == nil && hasOwn && !data.set.IsRemote() {
		_ = visitPathsInRecords(ctx, data, data.set.Records(), visit) // tasks report a bad record
	}
}

// mayShow reports whether a path exists and is the user's, and neither the home nor in the way of a mount.
func (own *ownPaths) mayShow(abs string) bool {
	info, err := os.Stat(abs)
	return err == nil && own.isUsersOwn(abs) && !own.isShared(abs, info) && !project.IsSystemPath(abs) && !own.isMounted(abs) && utf8.ValidString(abs) &&
		!slices.ContainsFunc(own.container.GetMounts(), func(m *volleyv1.Mount) bool {
			return dirContains(m.GetTarget(), abs) || dirContains(abs, m.GetTarget()) && m.GetSource() != m.GetTarget()
		})
}

// addPath adds a folder, or a file with those beside it.
func (own *ownPaths) addPath(abs string) {
	parent, isThorough := filepath.Dir(abs), len(own.inspected) < maxPathsInspected
	if own.inspected[abs] || !isThorough && own.shown[parent] || !own.mayShow(abs) {
		return
	}
	if isThorough {
		own.inspected[abs] = true
		own.addLinkTargets(abs)
	}
	if info, err := os.Stat(abs); err == nil && !info.IsDir() && (own.shown[parent] || own.mayShow(parent)) {
		abs = parent
	}
	own.shown[abs] = true
}

// addLinkTargets adds where a symbolic link leads, or the first ones in a folder: a model's files are often links.
func (own *ownPaths) addLinkTargets(abs string) {
	if target, err := os.Readlink(abs); filepath.IsAbs(target) {
		own.addPath(filepath.Clean(target))
	} else if err == nil {
		own.addPath(filepath.Join(filepath.Dir(abs), target))
	}
	folder, err := os.Open(abs + "/")
	if err != nil {
		return
	}
	defer folder.Close()
	entries, _ := folder.ReadDir(maxRecordsChecked) // tasks report what they cannot read
	for _, e := range entries {
		if e.Type() == os.ModeSymlink {
			own.addPath(filepath.Join(abs, e.Name()))
		}
	}
}

// storePaths sets Container.shown_paths. While they are too many, the deepest give way to the folders above them.
func (own *ownPaths) storePaths(r *report, root *node) {
	depth := 0
	for abs := range own.shown {
		depth = max(depth, strings.Count(abs, "/"))
	}
	for ; depth > 1 && len(own.shown) > sharding.MaxMounts; depth-- {
		for abs := range own.shown {
			if parent := filepath.Dir(abs); strings.Count(abs, "/") == depth && (own.shown[parent] || own.mayShow(parent)) {
				delete(own.shown, abs)
				own.shown[parent] = true
			}
		}
	}
	paths := slices.Sorted(maps.Keys(own.shown))
	if len(paths) > sharding.MaxMounts {
		first := paths[sharding.MaxMounts]
		r.warn(root.location(), finding.PathNotInImage.NewWithRemedy(first,
			fmt.Sprintf("the job names your files in more than %d places: tasks in the image may lack %s and those after it", sharding.MaxMounts, first),
			mountAdvice(filepath.Dir(first), ":ro")))
	}
	own.container.ShownPaths = paths[:min(len(paths), sharding.MaxMounts)]
}
