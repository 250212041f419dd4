// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"crypto/rand"
	"maps"
	"path"
	"slices"
	"strconv"
	"sync"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// maxListBundleBytes is enough for about 100,000 files. filesAtOnce bundles are in memory.
const maxListBundleBytes = 2 << 20

var listBundleName = lazyregexp.New(`^[A-Z2-7]{26}\.bundle$`)

// listFolder is a listing of the file lists of a table, and of the bundles that have copies of the small ones. A copy
// counts only with the version that the listing shows of its list.
type listFolder struct {
	dir   string
	lists []fileList
	// files are those of lists, and bundles are paths.
	files   []listedFile
	bundles []string

	// mu guards foundIn, which has for each list the bundle that readLists has taken it from, if any.
	mu      sync.Mutex
	foundIn []string
}

func openListFolder(ctx context.Context, to string) (*listFolder, error) {
	d := &listFolder{dir: destination.Join(to, fileListFolder)}
	entries, err := destination.List(ctx, d.dir)
	for _, e := range entries {
		if match := fileListName.FindStringSubmatch(e.Name); match != nil {
			var l fileList
			l.part, _ = strconv.ParseUint(match[1], 10, 64)
			l.submittedAt, _ = strconv.ParseInt(match[2], 10, 64)
			d.lists = append(d.lists, l)
			d.files = append(d.files, listedFile{destination.Join(d.dir, e.Name), e.Version, e.Size})
		} else if listBundleName.MatchString(e.Name) {
			d.bundles = append(d.bundles, destination.Join(d.dir, e.Name))
		}
	}
	return d, err
}

// readLists calls visit concurrently, once for each list that no publisher has removed meanwhile.
func (d *listFolder) readLists(ctx context.Context, visit func(position int, encoded []byte) error) error {
	d.foundIn = make([]string, len(d.files))
	unread := map[string]int{}
	for position, f := range d.files {
		unread[path.Base(f.path)] = position
	}
	take := func(bundle, name, version string) (position int, ok bool) {
		d.mu.Lock()
		defer d.mu.Unlock()
		position, ok = unread[name]
		if !ok || version != d.files[position].version {
			return 0, false
		}
		delete(unread, name)
		d.foundIn[position] = bundle
		return position, true
	}
	if err := inParallel(ctx, d.bundles, func(bundle string) error {
		for name, f := range readBundle(ctx, bundle) {
			position, ok := take(bundle, name, f.Version)
			if !ok {
				continue
			}
			if err := visit(position, f.Content); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		return err
	}
	return inParallel(ctx, slices.Collect(maps.Values(unread)), func(position int) error {
		encoded, err := readFile(ctx, d.files[position].path)
		if err != nil {
			return ignoreMissing(err)
		}
		return visit(position, encoded)
	})
}

// updateBundles comes after readLists. It puts the lists that no bundle has, and those of the bundles that are less than
// half full, into new ones, unless that would spare only a few requests.
func (d *listFolder) updateBundles(ctx context.Context, isRemoved map[fileList]bool, checkTurn func(context.Context) error) error {
	positions := map[string][]int{} // by bundle
	sizes := map[string]int64{}
	for position, f := range d.files {
		if !isRemoved[d.lists[position]] && f.mayBeBundled() {
			bundle := d.foundIn[position]
			positions[bundle] = append(positions[bundle], position)
			sizes[bundle] += f.size
		}
	}
	thin := slices.DeleteFunc(slices.Clone(d.bundles), func(bundle string) bool { return sizes[bundle] >= maxListBundleBytes/2 })
	hasUselessBundle := slices.ContainsFunc(thin, func(bundle string) bool { return len(positions[bundle]) == 0 })
	if len(positions[""])+len(thin) <= maxUnbundled && !hasUselessBundle {
		return nil
	}
	var moving []int
	for _, bundle := range append(slices.Clip(thin), "") {
		moving = append(moving, positions[bundle]...)
	}
	for len(moving) > 0 {
		count, err := d.fillBundle(ctx, moving, checkTurn)
		if err != nil {
			return err
		}
		moving = moving[count:]
	}
	return inParallel(ctx, thin, func(bundle string) error {
		if err := checkTurn(ctx); err != nil {
			return err
		}
		return destination.Remove(ctx, bundle)
	})
}

// fillBundle writes a bundle with the first of some lists, and returns how many it has room for.
func (d *listFolder) fillBundle(ctx context.Context, positions []int, checkTurn func(context.Context) error) (int, error) {
	var files []listedFile
	var copies RunCache
	var loadedFrom string
	var loaded map[string]cachedFile
	size := int64(0)
	for _, position := range positions {
		f := d.files[position]
		size += f.size
		if size > maxListBundleBytes {
			break
		}
		files = append(files, f)
		if bundle := d.foundIn[position]; bundle != "" && bundle != loadedFrom {
			loadedFrom = bundle
			loaded = readBundle(ctx, bundle)
		}
		copies.put(f.path, loaded[path.Base(f.path)]) // without its version, the list itself is read
	}
	return len(files), copies.writeBundle(ctx, destination.Join(d.dir, rand.Text()[:26]+".bundle"), files, checkTurn)
}
