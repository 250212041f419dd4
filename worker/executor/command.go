// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/batchstep"
	"github.com/volley-batch/volley/internal/job/resumeargs"
	"github.com/volley-batch/volley/internal/sys/filerights"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/shellscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/multinode"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/script"
	"github.com/volley-batch/volley/worker/tasksocket"
)

const (
	// maxVariable limits one environment variable, in bytes: with a string of 128 KiB or more, Linux would
	// not start the task. For larger values see addOrLeaveOut.
	maxVariable = 96 << 10

	submitDirVariable = "VOLLEY_SUBMIT_DIR"
	// checkpointVariable holds the path of the task's checkpoint directory.
	checkpointVariable = "VOLLEY_CHECKPOINT_DIR"
	// ranksVariable holds the path of the directory with the checkpoints of all ranks.
	ranksVariable = "VOLLEY_CHECKPOINT_RANKS"
	// requeueVariable holds the path of the file requeueName. A program that cannot choose its exit code
	// creates that file to be queued again.
	requeueVariable = "VOLLEY_REQUEUE"
	requeueName     = ".volley-requeue"
)

// commandBuilder builds the command line and environment for the tasks of a slot, reusing its buffers.
type commandBuilder struct {
	prep *Prepared
	env  *runner.EnvBuilder
	args []string
	buf  []byte
}

// setTaskEnv starts the environment anew with the variables that differ from task to task. sock and rank
// may be nil.
func (b *commandBuilder) setTaskEnv(c *execution, sock *tasksocket.Socket, rank *multinode.Rank) {
	t := c.task
	b.env.Reset()
	index := strconv.FormatUint(t.IndexAt(c.index+c.indexOffset), 10)
	attempt := strconv.FormatUint(uint64(t.Attempt), 10)
	b.env.Add("VOLLEY_INDEX=" + index)
	b.env.Add("VOLLEY_ATTEMPT=" + attempt)
	b.env.Add("VOLLEY_LEASE=" + strconv.FormatUint(t.Lease, 10))
	b.env.Add("VOLLEY_WORKDIR=" + c.dir)
	if b.prep.isSubmittedElsewhere {
		b.env.Add("SLURM_SUBMIT_DIR=" + c.dir)
	}
	b.env.Add("AWS_BATCH_JOB_ATTEMPT=" + attempt)
	if t.Pool == "" {
		b.env.Add("AWS_BATCH_CE_NAME=volley") // a constant, so nothing is allocated
	} else {
		b.env.Add("AWS_BATCH_CE_NAME=" + t.Pool)
	}
	if t.job.isArray {
		b.env.Add("AWS_BATCH_JOB_ID=" + b.prep.awsJobID + ":" + index)
		b.env.Add("AWS_BATCH_JOB_ARRAY_INDEX=" + index)
	} else if t.MultiNode == nil {
		b.env.Add("AWS_BATCH_JOB_ID=" + b.prep.awsJobID)
	}
	if sock != nil {
		b.env.Add(sock.Variable)
	}
	if t.Image != nil && t.Image.submitDir != "" {
		b.env.Add(t.Image.submitDir)
	}
	b.addLimitTokens(t)
	if b.prep.batchProgram != "" {
		b.env.Add(describeBatchTask(c))
	}
	if rank != nil && b.prep.batchProgram != "" {
		addBatchRankVariables(rank, b.env.Set)
		b.addDefaults(multinode.NetworkDefaults(rank))
	} else if rank != nil {
		rank.AddVariables(func(name, value string) { b.env.Add(name + "=" + value) })
		b.addDefaults(multinode.NetworkDefaults(rank))
		b.addDefaults(multinode.TorchrunDefaults(rank, c.dir))
	}
	if c.recordsPath != "" {
		b.env.Add("VOLLEY_RECORDS=" + c.recordsPath)
	}
	b.env.Add("VOLLEY_RESULTS_JSON=" + c.dir + "/" + c.resultsJSONName())
	if c.resultsPath != "" {
		b.env.Add("VOLLEY_RESULTS=" + c.resultsPath)
	}
	if c.hasPartsDir {
		b.env.Add("VOLLEY_PARTS_DIR=" + c.partsDir())
	}
	if c.hasPartsDir && c.mapTask != nil {
		b.env.Add("VOLLEY_PART=" + c.partsDir() + "/" + shardPartName)
	}
}

// addDefaults adds the variables that are not set yet.
func (b *commandBuilder) addDefaults(defaults map[string]string) {
	for name, value := range defaults {
		if _, isSet := b.env.Lookup(name); !isSet {
			b.env.Add(name + "=" + value)
		}
	}
}

// addParameterEnv adds VOLLEY_PARAMS and a variable for each parameter. It fails if the command needs one that
// cannot be set.
func (b *commandBuilder) addParameterEnv(c *execution) error {
	const allPrefix = "VOLLEY_PARAMS="
	if c.parameters.Len() == 0 {
		b.env.Add(allPrefix + "{}")
		return nil
	}
	b.buf = append(b.buf[:0], allPrefix...)
	if b.prep.data.files && hasNonUTF8Name(c.parameters) {
		b.buf = appendFileRecord(b.buf, c.parameters)
	} else {
		b.buf = c.parameters.AppendJSON(b.buf)
	}
	if len(b.buf) > maxVariable {
		b.buf = c.parameters.AppendShortJSON(b.buf[:len(allPrefix)])
	}
	if err := b.addOrLeaveOut(c, b.buf); err != nil {
		return err
	}
	for name, value := range c.parameters.All() {
		prefix, ok := b.prep.envPrefix[name]
		if !ok {
			prefix = paramVariable(name)
		}
		b.buf = value.AppendText(append(b.buf[:0], prefix...))
		if err := b.addOrLeaveOut(c, b.buf); err != nil {
			return err
		}
	}
	return nil
}

// addOrLeaveOut adds NAME=VALUE if a variable can hold the value. A program would take a missing one for empty
// text, so that is an error if the command names it, and otherwise a warning.
func (b *commandBuilder) addOrLeaveOut(c *execution, variable []byte) error {
	var problem string
	switch {
	case len(variable) > maxVariable:
		problem = fmt.Sprintf("more than %d KiB", maxVariable>>10)
	case bytes.IndexByte(variable, 0) >= 0:
		problem = "a zero byte"
	default:
		b.env.Add(string(variable))
		return nil
	}
	name, _, _ := bytes.Cut(variable, []byte("="))
	warning := finding.ParameterNotExported.New(string(name), fmt.Sprintf("%s is not set, because its value has %s", name, problem))
	if b.prep.records == nil {
		warning.Remedy = "" // there is no {records}
	}
	if commandNames(c.task.Spec, string(name)) {
		return errors.New(finding.Sentence(warning))
	}
	if !b.prep.readsRecordsFile {
		c.unsetVariable = warning // the last one: a single parameter says more than VOLLEY_PARAMS
	}
	return nil
}

// commandNames reports whether the command or script of a job has the name of a variable as a whole word.
func commandNames(spec *volleyv1.JobSpec, variable string) bool {
	word := regexp.MustCompile(`\b` + regexp.QuoteMeta(variable) + `\b`)
	return word.MatchString(spec.GetRun()) || slices.ContainsFunc(spec.GetCommand(), word.MatchString)
}

// addLimitTokens adds the fencing tokens of the task's permits, with which a limited service can refuse an
// earlier holder.
func (b *commandBuilder) addLimitTokens(t *Task) {
	if t.Permit == nil {
		return
	}
	for i, token := range t.Permit.Tokens() {
		if limits := t.Spec.GetLimits(); token != 0 && i < len(limits) {
			name := strings.ToUpper(strings.ReplaceAll(limits[i].GetName(), "-", "_"))
			b.env.Add("VOLLEY_LIMIT_TOKEN_" + name + "=" + strconv.FormatUint(token, 10))
		}
	}
}

// expandCommand builds the command line, and adds the job's own variables and its secrets.
func (b *commandBuilder) expandCommand(c *execution) error {
	p := b.prep
	b.args = append(b.args[:0], p.entrypoint...)
	scriptFile := ""
	if p.batchProgram != "" {
		b.args = append(b.args, p.batchProgram, batchstep.Command)
	} else if p.shell != nil {
		line, err := b.expand(p.shell, c)
		if err == nil && len(c.resumeArgs) > 0 && p.script.File() == nil {
			line, err = resumeargs.InsertIntoScript(line, c.resumeArgs)
		}
		if err != nil {
			return fmt.Errorf("run: %w", err)
		}
		if p.script.File() == nil {
			line = shellscript.WithChecks(line)
		}
		if p.script.IsTooLongForArgument(line) {
			c.hasShellFile = true
			line, err = filerights.Get(c.rights, func() (string, error) { return script.WriteShellFile(c.sharedScript(), line) })
			if err != nil {
				return fmt.Errorf("run: %w", err)
			}
		}
		scriptFile = b.scriptPath(c)
		b.args = p.script.AppendArgs(b.args, line, scriptFile, c.dir)
	} else {
		for i, w := range p.words {
			if err := b.addCommandWords(w, c); err != nil {
				return fmt.Errorf("command[%d]: %w", i, err)
			}
		}
		if len(b.args) == 0 {
			return errors.New("command: it has no words with these parameters")
		}
		script.CheckShellLine(b.args[len(p.entrypoint):], c.task.Spec.GetCommand())
	}
	if p.shell == nil || p.script.File() != nil {
		b.args = append(b.args, c.resumeArgs...)
	}
	for _, e := range p.env {
		v, err := b.expand(e.value, c)
		if err != nil {
			return fmt.Errorf("env %s: %w", e.name, err)
		}
		b.env.Set(e.name, v)
	}
	if err := c.task.job.addSecrets(b.env, c.task); err != nil {
		return err
	}
	if p.script.IsPython() && filepath.Dir(scriptFile) != c.dir {
		b.prependPythonPath(c.dir)
	}
	return nil
}

// expandTexts parses and expands templates that are not worth preparing.
func (b *commandBuilder) expandTexts(c *execution, templates []string) ([]string, error) {
	texts := make([]string, len(templates))
	for i, text := range templates {
		t, err := parseTemplate(c.task.Spec, text)
		if err == nil {
			texts[i], err = b.expand(t, c)
		}
		if err != nil {
			return nil, err
		}
	}
	return texts, nil
}

// addCommandWords adds what one item of `command` stands for.
func (b *commandBuilder) addCommandWords(t *sharding.Template, c *execution) (err error) {
	if t.IsWords() {
		b.args, err = t.AppendWords(b.args, templateParameters(c))
		return err
	}
	word, err := b.expand(t, c)
	b.args = append(b.args, word)
	return err
}

func (b *commandBuilder) expand(t *sharding.Template, c *execution) (string, error) {
	var err error
	builtin := func(dst []byte, name string) ([]byte, bool) {
		switch name {
		case nameIndex:
			return strconv.AppendUint(dst, c.task.IndexAt(c.index), 10), true
		case nameAttempt:
			return strconv.AppendUint(dst, uint64(c.task.Attempt), 10), true
		case nameJob:
			return append(dst, c.task.JobID...), true
		case nameSize:
			return strconv.AppendUint(dst, c.task.Size, 10), true
		case nameRecords:
			return append(dst, c.recordsPath...), true
		case nameFirst:
			return strconv.AppendUint(dst, c.records.First, 10), true
		case nameCount:
			return strconv.AppendUint(dst, c.records.Count, 10), true
		}
		return dst, false
	}
	if sharding.HasManyRecords(c.task.Spec.GetSpace().GetMap().GetShard()) {
		b.buf, err = t.AppendBuiltinsFirst(b.buf[:0], c.parameters, builtin)
	} else {
		b.buf, err = t.AppendPoint(b.buf[:0], templateParameters(c), builtin)
	}
	return string(b.buf), err
}

// templateParameters returns the values for the placeholders of a task.
func templateParameters(c *execution) sharding.Point {
	format := c.task.Spec.GetSpace().GetMap().GetFormat()
	if c.task.Spec.GetHasFormats() && (format == volleyv1.MapFormat_MAP_FORMAT_CSV || format == volleyv1.MapFormat_MAP_FORMAT_TSV) {
		return c.parameters.WithTypedCells()
	}
	return c.parameters
}

// scriptPath returns the file from which the interpreter reads the job's `run` text; empty: the text is an
// argument.
func (b *commandBuilder) scriptPath(c *execution) string {
	switch {
	case b.prep.script.File() == nil:
		return ""
	case c.ownDir:
		return filepath.Join(c.dir, script.FileName)
	default:
		return b.prep.script.CopyAs(c.rights, c.sharedScript())
	}
}

// prependPythonPath makes Python look for modules in dir first.
func (b *commandBuilder) prependPythonPath(dir string) {
	const name = "PYTHONPATH"
	for _, item := range b.env.Env() {
		if v, ok := strings.CutPrefix(item, name+"="); ok && v != "" {
			dir += string(filepath.ListSeparator) + v
		}
	}
	b.env.Set(name, dir)
}

// searchPath returns the PATH of the environment, or fallback if it has none.
func (b *commandBuilder) searchPath(fallback string) string {
	path := fallback
	for _, item := range b.env.Env() {
		if v, ok := strings.CutPrefix(item, "PATH="); ok {
			path = v
		}
	}
	return path
}

// addToolsDir puts the directory with `volley` into PATH: first for a rank, since mpirun must find no other
// there, and otherwise last. Call it after the job has set its own PATH.
func (b *commandBuilder) addToolsDir(isRank bool) {
	dir := b.prep.toolsDir
	switch {
	case dir == "":
	case isRank:
		b.env.Set("PATH", dir+":"+b.searchPath(defaultPath))
	default:
		b.env.Set("PATH", b.searchPath(defaultPath)+":"+dir)
	}
}

// program returns the file to execute for the command line, in the working directory dir.
func (b *commandBuilder) program(lookup *runner.Lookup, dir string) (string, error) {
	if len(b.prep.wrapper) > 0 {
		var err error
		if !b.prep.inImage { // so that a missing program is a failure to start
			_, err = lookup.LookPathFor(b.prep.owner.rights, b.args[0], dir, b.searchPath(b.prep.path))
		}
		b.args = slices.Insert(b.args, 0, b.prep.wrapper...)
		return b.args[0], err
	}
	if b.prep.program != "" {
		return b.prep.program, nil
	}
	if b.prep.inImage {
		return b.args[0], nil
	}
	program, err := lookup.LookPathFor(b.prep.owner.rights, b.args[0], dir, b.searchPath(b.prep.path))
	if err == nil && strings.ContainsRune(b.args[0], '/') {
		program = b.args[0] // as a shell would start it: the program and error messages see this name
	}
	return program, err
}

// words returns the words of the last command line.
func (b *commandBuilder) words() []string {
	if b.prep.shell != nil && len(b.args) > 0 {
		line := len(b.args) - 1
		if b.prep.script.HasName() {
			line-- // $0 follows it
		}
		return strings.Fields(b.args[line])
	}
	return b.args
}
