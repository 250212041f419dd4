// SPDX-License-Identifier: Apache-2.0

package render

import (
	"fmt"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// DiskShortage describes what a worker's disk lacks: "1.2 GiB free in /data, 2 GiB needed".
func DiskShortage(d *volleyv1.DiskShortage) string {
	if d.GetInodes() {
		return fmt.Sprintf("%s in %s, %d needed", Plural(d.GetFree(), "free inode"), d.GetPath(), d.GetNeeded())
	}
	return fmt.Sprintf("%s free in %s, %s needed", Bytes(d.GetFree()), d.GetPath(), Bytes(d.GetNeeded()))
}
