// SPDX-License-Identifier: Apache-2.0

package render

import (
	"fmt"
	"strings"
	"time"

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
