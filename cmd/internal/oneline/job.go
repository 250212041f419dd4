// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/jobfile"
)

// Job is what the words of a line say. The caller closes it.
type Job struct {
	command  command
	line     jobfile.Line
	settings []jobfile.Setting
	// recordsPath is the temporary table of a map, alone in its folder; empty: there is none.
	recordsPath string
}

func newJob(c command) *Job {
	return &Job{command: c, line: jobfile.Line{Program: c.findProgram(), IsReusable: true}}
}

// addSetting takes the value as YAML.
func (j *Job) addSetting(typed, key, value string) {
	j.settings = append(j.settings, jobfile.Setting{Typed: typed, Key: key, Value: value})
}

// CompleteOptions makes o load the job, and returns the words for jobfile.LoadCommand. What o sets already wins.
func (j *Job) CompleteOptions(o *jobfile.Options) (words []string) {
	o.DefaultEdition = jobfile.Edition
	o.Line = new(j.line)
	o.Line.HasTemporaryRecords = j.recordsPath != ""
	o.Env = slices.Concat(j.command.env, o.Env)
	o.PrependSettings(j.settings...)
	if j.command.shebang != "" {
		o.Line.Shebang = j.command.shebang
		o.PrependSettings(jobfile.Setting{Key: "errexit", Value: "false"}) // as when the line is typed into a shell
	}
	return j.command.words
}

// Save writes the text of the loaded job as a job file, and its piped lines or arguments beside it. It returns the
// paths, and replaces no file.
func (j *Job) Save(path string, text []byte) (written []string, _ error) {
	if j.recordsPath == "" {
		return []string{path}, createFiles(newFile{path, text})
	}
	records, err := os.ReadFile(j.recordsPath)
	if err != nil {
		return nil, err
	}
	beside := strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)) + "-records" + filepath.Ext(j.recordsPath)
	text = bytes.ReplaceAll(text, []byte(jobfile.QuoteText(j.recordsPath)), []byte(strconv.Quote(beside)))
	return []string{path, beside}, createFiles(newFile{beside, records}, newFile{path, text})
}

// Close removes the temporary table.
func (j *Job) Close() {
	if j.recordsPath != "" {
		_ = os.Remove(j.recordsPath)
		_ = os.Remove(filepath.Dir(j.recordsPath))
	}
}
