// SPDX-License-Identifier: Apache-2.0

package partrows

import (
	"io"
	"slices"
)

const (
	blockBytes = 1 << 20
	maxBlocks  = 32
)

// blockCache turns the small reads of each column into few large ones, which may be requests to an object store.
type blockCache struct {
	file *io.SectionReader
	// blocks has the one that was used last at its end.
	blocks []block
}

type block struct {
	offset  int64
	content []byte
}

func (c *blockCache) ReadAt(p []byte, offset int64) (n int, _ error) {
	for n < len(p) {
		at := offset + int64(n)
		if at >= c.file.Size() {
			return n, io.EOF
		}
		content, err := c.readBlock(at - at%blockBytes)
		if err != nil {
			return n, err
		}
		n += copy(p[n:], content[at%blockBytes:])
	}
	return n, nil
}

func (c *blockCache) readBlock(offset int64) ([]byte, error) {
	if i := slices.IndexFunc(c.blocks, func(b block) bool { return b.offset == offset }); i >= 0 {
		b := c.blocks[i]
		c.blocks = append(slices.Delete(c.blocks, i, i+1), b)
		return b.content, nil
	}
	content := make([]byte, min(blockBytes, c.file.Size()-offset))
	if n, err := c.file.ReadAt(content, offset); n < len(content) {
		return nil, err
	}
	if len(c.blocks) == maxBlocks {
		c.blocks = slices.Delete(c.blocks, 0, 1)
	}
	c.blocks = append(c.blocks, block{offset, content})
	return content, nil
}
