// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"errors"
	"fmt"
)

// WithoutLinks makes a store that of a file system without hard links.
func WithoutLinks(d *Dir) *Dir {
	d.link = func(files, string, string) error { return fmt.Errorf("link: %w", errors.ErrUnsupported) }
	return d
}
