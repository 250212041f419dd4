// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/sharding"
)

// maxPlacedVariants is maxVariants for a map with placeFiles.
const maxPlacedVariants = 20_000

// variantChooser takes the place of programInputs.recordVariants for a map with placeFiles. Its commands may name more than
// the files of their records: labels/{stem}.txt, the folder of out/{file}, or a script in a line that is itself the command.
// Scanning a command is slow, so beyond maxVariants it chooses only those that may name something new.
type variantChooser struct {
	*programInputs
	// words are those of the job that have placeholders.
	words []*sharding.Template
	// isSeen has the existing paths that chosen commands name.
	isSeen map[string]bool
}

func newVariantChooser(pi *programInputs) *variantChooser {
	c := &variantChooser{programInputs: pi, isSeen: map[string]bool{}}
	for _, t := range textsOf(pi.spec) {
		for word := range strings.FieldsFuncSeq(t.text, func(r rune) bool { return r <= ' ' || strings.ContainsRune(`"'=;()<>|&`, r) }) {
			if template, err := sharding.ParseTemplate(word); err == nil && len(template.Names()) > 0 {
				c.words = append(c.words, template)
			}
		}
	}
	return c
}

// listVariants returns the values that the chosen records put into the text of the command.
func (c *variantChooser) listVariants(ctx context.Context, text string) (list []map[string]string) {
	r := c.records.NewReader(ctx)
	defer r.Close() //nolint:errcheck // only read
	r.SkipFileChecks()
	for i := uint64(0); i < c.records.Records() && len(list) < maxPlacedVariants; i++ {
		point, err := r.Point(i)
		if err != nil || ctx.Err() != nil {
			break // its task reports that
		}
		with := map[string]string{}
		for name, v := range point.All() {
			word := v.String()
			isUsed := strings.Contains(text, "{"+name+"}") || strings.Contains(text, "{"+name+"!:")
			if isUsed && mayBePath(word) && !c.getsOtherPath(word) {
				with[name] = word
			}
		}
		if isNew := c.noteNamedPaths(with); len(with) > 0 && (isNew || i < maxVariants) {
			list = append(list, with)
		}
	}
	return list
}

func (c *variantChooser) getsOtherPath(word string) bool {
	return !filepath.IsLocal(word) && (c.records.IsRecordData(word) || c.records.IsRecordData(filepath.Join(c.jobDir(), word)))
}

// isPlacedData is false for programs, which include each other, and so go to all tasks.
func (c *variantChooser) isPlacedData(abs string) bool {
	if !c.records.IsRecordData(abs) || project.IsProgram(abs, 0) {
		return false
	}
	info, err := os.Stat(abs)
	return err == nil && info.Mode().IsRegular()
}

// noteNamedPaths reports whether the command with these values may name a file or folder that no earlier one has.
func (c *variantChooser) noteNamedPaths(with map[string]string) (isNew bool) {
	for _, template := range c.words {
		word, _ := template.Execute(func(name string) (string, bool) { return with[name], true }) // the job has been checked
		abs := filepath.Join(c.base, word)
		if strings.Contains(word, " ") && !c.records.IsRecordData(abs) { // it may be a command
			return true
		}
		if strings.Contains(word, "://") || c.isPlacedData(abs) {
			continue
		}
		for _, path := range []string{abs, filepath.Dir(abs)} {
			if c.isSeen[path] {
				continue
			}
			if _, err := os.Lstat(path); err == nil {
				c.isSeen[path] = true
				isNew = true
			}
		}
	}
	return isNew
}
