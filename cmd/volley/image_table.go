// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// imageRow is an image and its copies.
type imageRow struct {
	name, digest string
	loaded       bool
	copies       []imageCopy
}

type imageCopy struct {
	node string
	*volleyv1.NodeImage
}

// imageRows groups the images by name and digest. The copies of a loaded image count for it whatever name
// they were last used under.
func imageRows(all *volleyv1.ListImagesResponse) []*imageRow {
	rows, loaded := map[[2]string]*imageRow{}, map[string][]*imageRow{}
	for _, img := range all.GetLoaded() {
		row := &imageRow{name: img.GetName(), digest: img.GetDigest(), loaded: true}
		rows[[2]string{row.name, row.digest}], loaded[row.digest] = row, append(loaded[row.digest], row)
	}
	for _, node := range all.GetNodes() {
		for _, img := range node.GetImages().GetImages() {
			of := loaded[img.GetDigest()]
			if key := [2]string{img.GetName(), img.GetDigest()}; of == nil {
				rows[key] = cmp.Or(rows[key], &imageRow{name: key[0], digest: key[1]})
				of = []*imageRow{rows[key]}
			}
			for _, row := range of {
				row.copies = append(row.copies, imageCopy{node.GetNodeName(), img})
			}
		}
	}
	return slices.SortedFunc(maps.Values(rows), func(a, b *imageRow) int {
		return cmp.Or(strings.Compare(a.name, b.name), strings.Compare(a.digest, b.digest))
	})
}

// imageNames returns the names of the images, sorted and each once.
func imageNames(all *volleyv1.ListImagesResponse) (names []string) {
	for _, row := range imageRows(all) {
		names = append(names, row.name)
	}
	return slices.Compact(names)
}

// writeImages writes a table with a row for each image, or with perNode for each copy, and below it the space
// that images take on the nodes. t has the style and the width.
func writeImages(w io.Writer, t render.Table, all *volleyv1.ListImagesResponse, perNode bool, now time.Time) error {
	t.Header, t.Right = []string{"IMAGE", "DIGEST", "LOADED", "NODES", "SIZE", "USED", "STATE"}, []bool{4: true, 6: false}
	if perNode {
		t.Header[3] = "NODE"
	}
	for _, row := range imageRows(all) {
		head := []string{render.Clean(row.name), imagespec.ShortDigest(row.digest), "no"}
		if row.loaded {
			head[2] = "yes"
		}
		if !perNode || len(row.copies) == 0 {
			ready, cells := imageCopyCells(row.copies, now)
			t.Add(slices.Concat(head, []string{fmt.Sprintf("%d of %d", ready, len(all.GetNodes()))}, cells)...)
			continue
		}
		for _, c := range row.copies {
			_, cells := imageCopyCells([]imageCopy{c}, now)
			t.Add(slices.Concat(head, []string{render.Clean(c.node)}, cells)...)
		}
	}
	if err := t.Write(w); err != nil {
		return err
	}
	_, err := io.WriteString(w, imageSpace(all.GetNodes(), perNode))
	return err
}

// imageCopyCells returns how many copies are ready, and SIZE, USED and STATE for all.
func imageCopyCells(copies []imageCopy, now time.Time) (ready int, cells []string) {
	var size, usedAt int64
	var inUse bool
	var others []imageCopy
	for _, c := range copies {
		if c.GetState() != volleyv1.NodeImageState_NODE_IMAGE_STATE_READY {
			others = append(others, c)
			continue
		}
		ready, size, usedAt, inUse = ready+1, max(size, c.GetDiskBytes()), max(usedAt, c.GetUsedAt()), inUse || c.GetInUse()
	}
	cells = []string{"-", "-", "-"}
	if ready > 0 {
		cells = []string{render.Bytes(size), render.Ago(usedAt, now), "ready"}
	}
	if inUse {
		cells[1] = "now"
	}
	if len(others) > 0 {
		// A failure says most, and waiting least.
		c := slices.MaxFunc(others, func(a, b imageCopy) int { return cmp.Compare(a.GetState(), b.GetState()) })
		if cells[2] = render.ImageProgress(c.NodeImage); len(copies) > 1 {
			cells[2] = render.Clean(c.node) + ": " + cells[2]
		}
	}
	return ready, cells
}

// imageSpace has a line for the node that is nearest to its bound, or with perNode for each.
func imageSpace(nodes []*volleyv1.ImagesOfNode, perNode bool) string {
	used := func(n *volleyv1.ImagesOfNode) (bytes int64) {
		for _, img := range n.GetImages().GetImages() {
			bytes += img.GetDiskBytes()
		}
		return bytes
	}
	part := func(n *volleyv1.ImagesOfNode) float64 {
		return float64(used(n)) / float64(max(n.GetImages().GetMaxBytes(), 1))
	}
	var b strings.Builder
	ending := "\n"
	if len(nodes) > 1 && !perNode {
		ending = fmt.Sprintf(", the fullest of %d nodes\n", len(nodes))
		nodes = []*volleyv1.ImagesOfNode{slices.MaxFunc(nodes, func(a, b *volleyv1.ImagesOfNode) int { return cmp.Compare(part(a), part(b)) })}
	}
	for i, n := range nodes {
		if i == 0 {
			b.WriteByte('\n')
		}
		fmt.Fprintf(&b, "images take %s of %s on %s%s", render.Bytes(used(n)), render.Bytes(n.GetImages().GetMaxBytes()), render.Clean(n.GetNodeName()), ending)
	}
	return b.String()
}
