// SPDX-License-Identifier: Apache-2.0

package render

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ImageProgress says what a node is doing about an image: "pulling, 120 MiB of 500 MiB".
func ImageProgress(img *volleyv1.NodeImage) string {
	done, total := img.GetDoneBytes(), img.GetTotalBytes()
	switch state := strings.ToLower(Enum(img.GetState())); {
	case img.GetState() == volleyv1.NodeImageState_NODE_IMAGE_STATE_FAILED:
		return state + ": " + Clean(img.GetError())
	case total <= 0:
		return state
	case done >= total && img.GetState() == volleyv1.NodeImageState_NODE_IMAGE_STATE_PULLING:
		return "unpacking " + Bytes(total)
	default:
		return fmt.Sprintf("%s, %s of %s", state, Bytes(done), Bytes(total))
	}
}

// ImageWait describes Job.image_wait: "image python:3.12 on 4 nodes: w1 is pulling, 120 MiB of 500 MiB, for 12s".
func ImageWait(w *volleyv1.ImageWait, now time.Time) string {
	img := w.GetImage()
	text := "image " + Clean(img.GetName())
	if w.GetNodes() > 1 {
		text += " on " + Plural(int(w.GetNodes()), "node")
	}
	text += fmt.Sprintf(": %s is %s", Clean(w.GetNodeName()), ImageProgress(img))
	if d := now.Sub(time.UnixMilli(img.GetWantedAt())).Truncate(time.Second); d > 0 { // the node's clock may be ahead
		text += ", for " + Duration(d)
	}
	if img.GetError() != "" {
		text += " (" + Clean(img.GetError()) + ")"
	}
	return text
}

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

// ImageNames returns the names of the images, sorted and each once.
func ImageNames(all *volleyv1.ListImagesResponse) (names []string) {
	for _, row := range imageRows(all) {
		names = append(names, row.name)
	}
	return slices.Compact(names)
}

// WriteImages writes a table with a row for each image, or with perNode for each copy, and below it the space
// that images take on the nodes. t has the style and the width.
func WriteImages(w io.Writer, t Table, all *volleyv1.ListImagesResponse, perNode bool, now time.Time) error {
	t.Header, t.Right = []string{"IMAGE", "DIGEST", "LOADED", "NODES", "SIZE", "USED", "STATE"}, []bool{4: true, 6: false}
	if perNode {
		t.Header[3] = "NODE"
	}
	for _, row := range imageRows(all) {
		head := []string{Clean(row.name), imagespec.ShortDigest(row.digest), "no"}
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
			t.Add(slices.Concat(head, []string{Clean(c.node)}, cells)...)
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
		cells = []string{Bytes(size), Ago(usedAt, now), "ready"}
	}
	if inUse {
		cells[1] = "now"
	}
	if len(others) > 0 {
		// A failure says most, and waiting least.
		c := slices.MaxFunc(others, func(a, b imageCopy) int { return cmp.Compare(a.GetState(), b.GetState()) })
		if cells[2] = ImageProgress(c.NodeImage); len(copies) > 1 {
			cells[2] = Clean(c.node) + ": " + cells[2]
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
		fmt.Fprintf(&b, "images take %s of %s on %s%s", Bytes(used(n)), Bytes(n.GetImages().GetMaxBytes()), Clean(n.GetNodeName()), ending)
	}
	return b.String()
}
