// SPDX-License-Identifier: Apache-2.0

package dataset

// fileCursor reads entries of a fileList by their numbers. It decodes successive ones once, whereas fileList.at always
// begins at the last restart. The zero value is ready to use. It belongs to one goroutine.
type fileCursor struct {
	list *fileList
	// next is the number of the entry with which rest begins, and last is the one before it.
	next int
	rest decoder
	last listedFile
}

// at returns entry i of a list, which must exist. The list must not have changed since the last call.
func (c *fileCursor) at(list *fileList, i int) listedFile {
	restart := i - i%listRestart
	isOnTheWay := list == c.list && restart < c.next && c.next <= i+1
	if !isOnTheWay {
		*c = fileCursor{list: list, next: restart, rest: decoder{rest: list.data[list.restarts[i/listRestart]:]}}
	}
	for ; c.next <= i; c.next++ {
		shared := c.rest.uint()
		c.last.name = c.last.name[:shared] + string(c.rest.bytes())
		c.last.size = int64(c.rest.uint())
		c.last.modTime += c.rest.int()
		c.last.etag = string(c.rest.bytes())
	}
	return c.last
}
