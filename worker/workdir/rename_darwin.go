// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"errors"
	"os"
)

// canRename says whether renameNoReplace can work on this system.
const canRename = false

func renameNoReplace(string, string) error { return errors.ErrUnsupported }

// dirStamp is empty here: no directory is renamed, so none is checked for changes.
type dirStamp struct{}

func newDirStamp(*os.File) dirStamp { return dirStamp{} }

func (s *dirStamp) renew(*os.File) error { return errors.ErrUnsupported }

func (s *dirStamp) unchanged(*os.File) bool { return false }
