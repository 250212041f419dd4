// SPDX-License-Identifier: Apache-2.0

package source

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
)

// Store has the files of jobs.
type Store interface {
	ReadBlob(ctx context.Context, digest []byte, w io.Writer) error
	ReadOutput(ctx context.Context, job string, digest []byte, w io.Writer) error
}

var errOtherContent = errors.New("it has other content than the task had")

// content is a file by its digest, and the places that may have it.
type content struct {
	digest []byte
	// isStored says that it is a blob. outputOf is the job among whose outputs it is, and original its path on the submitter's machine.
	isStored           bool
	outputOf, original string
}

// copyTo writes the content from the one place that should have it, and verifies it.
func (c content) copyTo(ctx context.Context, store Store, w io.Writer) error {
	sum := sha256.New()
	w = io.MultiWriter(w, sum)
	var err error
	switch {
	case c.outputOf != "":
		err = store.ReadOutput(ctx, c.outputOf, c.digest, w)
	case c.isStored:
		err = store.ReadBlob(ctx, c.digest, w)
	default:
		err = copyRegularFile(c.original, w)
	}
	if err == nil && !bytes.Equal(sum.Sum(nil), c.digest) {
		return errOtherContent
	}
	return err
}

func (c content) readAll(ctx context.Context, store Store) ([]byte, error) {
	var text bytes.Buffer
	err := c.copyTo(ctx, store, &text)
	return text.Bytes(), err
}

func copyRegularFile(path string, w io.Writer) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() { // opening a pipe would block
		return errOtherContent
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() // opened for reading
	_, err = io.Copy(w, f)
	return err
}
