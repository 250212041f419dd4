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
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

// Job is what the words of a line say. The caller closes it.
type Job struct {
	command  command
	line     jobfile.Line
	settings []jobfile.Setting
	// recordsPath is the temporary table of a map, alone in its folder; empty: there is none.
	recordsPath string
}

// newJob takes the values of --env, whose placeholders are those of the command.
func newJob(c command, env []string) *Job {
	c.env = slices.Concat(c.env, env)
	return &Job{command: c, line: jobfile.Line{Program: c.findProgram(), IsReusable: true}}
}

// addSetting takes the value as YAML.
func (j *Job) addSetting(typed, key, value string) {
	j.settings = append(j.settings, jobfile.Setting{Typed: typed, Key: key, Value: value})
}

// CompleteOptions makes o load the job, and returns the words for jobfile.LoadCommand. What o sets already wins.
func (j *Job) CompleteOptions(o *jobfile.Options) (words []string) {
	o.Line = new(j.line)
	o.Line.HasTemporaryRecords = j.recordsPath != ""
	o.Env = j.command.env
	o.PrependSettings(j.settings...)
	o.Line.Shebang = j.command.shebang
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

var quotedKeyRE = lazyregexp.New("`(\\w+): ([^`]+)`( under `map`)?")

// RewordError changes a loader's error about the records or the table of points, so that it names flags and no temporary file.
func (j *Job) RewordError(refusal *jobfile.Error) {
	for i := range refusal.Diagnostics {
		d := &refusal.Diagnostics[i]
		if d.Path == "sweep.file" {
			d.Hint = quotedKeyRE.ReplaceAllString(d.Hint, "`--set 'sweep.$1=$2'`")
		}
		if d.Path != "map.over" {
			continue
		}
		d.Message = strings.TrimPrefix(d.Message, "map.over: ")
		if j.recordsPath != "" {
			d.Message = strings.NewReplacer(j.recordsPath+": ", "", j.recordsPath+":", "line ").Replace(d.Message)
		}
		if strings.HasSuffix(d.File, "*") && matchFolders(d.File+"/") != nil {
			d.Hint = "for the folders that match, write " + sharding.ShellQuote(d.File+"/")
		}
		d.Hint = quotedKeyRE.ReplaceAllString(d.Hint, "`--set 'map.$1=$2'`")
	}
}

// Close removes the temporary table.
func (j *Job) Close() {
	if j.recordsPath != "" {
		_ = os.Remove(j.recordsPath)
		_ = os.Remove(filepath.Dir(j.recordsPath))
	}
}
