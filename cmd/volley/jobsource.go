// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/jobfile"
	"github.com/volley-batch/volley/internal/provenance"
	"github.com/volley-batch/volley/internal/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// sourceHelp describes the arguments that jobSource takes.
const sourceHelp = `FILE is a job file, or - to read one from standard input. COMMAND after -- runs as
typed, without a job file: in this directory or, with a coordinator elsewhere, in a
directory of its own with the files that it names. Placeholders such as {index} are
replaced only if --set makes it an array, a sweep or a map. The job is named after the
program; --set name=NAME changes that.

--definition takes the job and its files from "volley definition register" instead; a
COMMAND replaces its command.`

// jobSource is a job file or a command, with the flags that override parts of the job.
type jobSource struct {
	file    string // "-": standard input
	command []string
	set     []string
	env     []string
	secrets []string
	image   string
	mounts  []string
	dryRun  bool
	params  []string
	tags    []string
	// definition is NAME or NAME:REVISION, in place of a file. registers: the job becomes a definition.
	definition string
	registers  bool
	// stdin gives the standard input of this command to the tasks of COMMAND. stdinFile holds it.
	stdin     bool
	stdinFile string
	// projects is shared by the jobs of one command.
	projects provenance.Projects
}

func (j *jobSource) registerDefinitionFlag(a *app, cmd *cobra.Command) {
	cmd.Flags().StringVar(&j.definition, "definition", "", "make the job from the definition `NAME`, or NAME:REVISION")
	registerFlagCompleter(a, cmd, "definition", offerDefinitions)
}

func (j *jobSource) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringArrayVar(&j.params, "param", nil, "replace Ref::NAME in the command: `NAME`=VALUE (repeatable)")
	f.StringArrayVar(&j.tags, "tag", nil, "add a tag: `KEY`=VALUE (repeatable)")
	f.StringArrayVar(&j.set, "set", nil, "override a `key=value` of the job file, as in sweep.points=64 (repeatable)")
	f.StringArrayVar(&j.env, "env", nil, "set an environment variable of the tasks: `NAME`=VALUE, or NAME alone for its value in this shell; in an array, sweep or map, VALUE may have placeholders (repeatable)")
	f.StringArrayVar(&j.secrets, "secret", nil, "pass the variable `NAME` of this shell to the tasks as a secret, like secrets: in the job file (repeatable)")
	f.StringVar(&j.image, "image", "", "run the tasks in the container image `NAME`, or that of a tar file or directory; alone, it runs the image's own command; --set image.user=root and the like set its other keys")
	f.StringArrayVar(&j.mounts, "mount", nil, "show a path of the node in the image: `SOURCE:TARGET`, or SOURCE:TARGET:ro (repeatable)")
}

// isFile is false for a COMMAND and for a definition. Those run every time.
func (j *jobSource) isFile() bool { return j.command == nil && j.definition == "" }

// sharesName reports whether jobs of this name may be unrelated: a COMMAND job is named after its
// program, and results of `python3 a.py` must not be reused for `python3 b.py`. The same
// goes for the jobs of a definition.
func (j *jobSource) sharesName() bool {
	return !j.isFile() && !slices.ContainsFunc(j.set, func(s string) bool { return strings.HasPrefix(s, "name=") })
}

// parseArgs accepts FILE, or -- COMMAND.
func (j *jobSource) parseArgs(cmd *cobra.Command, args []string) error {
	if err := checkVolumeFlag(cmd, args); err != nil {
		return err
	}
	path, dash := cmd.CommandPath(), cmd.ArgsLenAtDash()
	switch {
	case cmd.Flags().Changed("image") && j.image == "": // an unset variable must not run the job without its image
		return usagef("--image is empty")
	case cmd.Flags().Changed("definition") && j.definition == "":
		return usagef("--definition is empty")
	case j.definition != "" && (j.image != "" || len(j.mounts) > 0 || j.stdin):
		return usagef("--definition excludes --image, --mount and --stdin: register a new revision")
	case j.definition != "" && len(args) > 0 && dash != 0:
		return usagef("%s: give either a job file or --definition, not both", args[0])
	case j.definition != "":
		j.command = args
	case len(args) == 0 && j.image != "":
		j.command = []string{}
	case dash == 0 && len(args) == 1 && isJobFile(args[0]):
		j.file = args[0] // `volley run -- "$file"` in a script
	case dash == 0 && len(args) > 0:
		j.command = args
	case dash > 0 && len(args) > dash:
		return usagef("%s: give either a job file or a command after `--`, not both", args[0])
	case len(args) > 1:
		return usagef("%d arguments, want one job file; to run a command, write `%s -- %s …`", len(args), path, args[0])
	case len(args) == 0:
		return errors.New("no arguments") // replaced by the usage message
	default:
		j.file = args[0]
	}
	return nil
}

// isJobFile reports whether a path names a job file rather than a program.
func isJobFile(path string) bool {
	info, err := os.Stat(path)
	return hasJobFileName(path) && err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o111 == 0
}

func hasJobFileName(path string) bool {
	ext := filepath.Ext(path)
	return ext == ".yaml" || ext == ".yml" || ext == ".json"
}

// loadJob reads a job and prints its warnings. The caller closes l.
func loadJob(ctx context.Context, a *app, from *jobSource) (l *jobfile.Loaded, _ client.Submission, err error) {
	o := jobfile.Options{Set: from.set, Env: from.env, Secrets: from.secrets, Image: from.image, Mounts: from.mounts, DryRun: from.dryRun}
	o.LoadedImages = func(ctx context.Context) ([]*volleyv1.Image, error) { return loadedImages(ctx, a) }
	to, terr := a.resolveTarget()
	o.Remote = to.Addr != ""
	if !o.Remote {
		o.StateDir, _ = a.stateDir(true) // opening it reports the error
	}
	o.Params, o.Tags, o.Register = from.params, from.tags, from.registers
	switch {
	case from.definition != "":
		var d *volleyv1.Definition
		if d, err = activeDefinition(ctx, a, from.definition); err == nil {
			l, err = jobfile.LoadDefinition(ctx, d, from.command, o)
		}
	case from.command != nil:
		if terr != nil {
			return nil, client.Submission{}, terr
		}
		if from.stdin && len(from.command) == 0 {
			return nil, client.Submission{}, usagef("--stdin is for a command after `--`")
		}
		if from.stdin && to.Addr != "" {
			return nil, client.Submission{}, usagef("--stdin does not work with a coordinator elsewhere: write the input to a file, and run `sh -c 'PROGRAM < FILE'`")
		}
		if from.stdin {
			if from.stdinFile, err = saveStdin(ctx, a); err != nil {
				return nil, client.Submission{}, err
			}
			o.Stdin = from.stdinFile
		} else if stdinHasData(a.in) {
			fmt.Fprintln(a.err, "the task does not read standard input: write `volley run --stdin -- …` if it should, or `< /dev/null`")
		}
		// The nodes of a cluster need not have this directory.
		l, err = jobfile.LoadCommand(ctx, from.command, to.Addr == "", o)
	case from.stdin:
		return nil, client.Submission{}, usagef("--stdin is for a command after `--`: in a job file, write `run: PROGRAM < FILE`")
	case from.file == "-":
		l, err = jobfile.LoadText(ctx, a.in, o)
	default:
		l, err = jobfile.Load(ctx, from.file, o)
	}
	if err != nil {
		return nil, client.Submission{}, err
	}
	if from.definition == "" && !from.registers {
		from.projects.StateDir = o.StateDir
		from.projects.Describe(ctx, l.Spec)
	}
	for _, w := range l.Warnings {
		w.Message = "warning: " + w.Message
		fmt.Fprintln(a.err, w.Format(a.errStyle().Color))
	}
	sub := client.Submission{Spec: l.Spec, Files: make([]string, len(l.Inputs)), FilesStored: from.definition != ""}
	for i, in := range l.Inputs {
		sub.Files[i] = in.Path
	}
	for _, b := range l.Data.Blobs() {
		sub.Blobs = append(sub.Blobs, client.Blob(b))
	}
	return l, sub, nil
}

// fitJobToCluster gives a job a form that older coordinators or workers run, and warns of what it loses. Where
// that is impossible, the refusal or the wait of the job says what to upgrade.
func fitJobToCluster(ctx context.Context, stderr io.Writer, s *session, l *jobfile.Loaded, sub *client.Submission) error {
	if l.Data == nil && !sharding.NeedsWrittenValues(l.Spec) || s.embedded != nil && s.embedded.IsOwner() {
		return nil
	}
	info, err := s.ServerInfo(ctx)
	if err != nil {
		return err
	}
	const older = "warning: a coordinator or all workers run an older volley"
	if l.Spec.GetSlurmEnv() && !info.GetKnowsWrittenValues() {
		l.Spec.SlurmEnv = false
		fmt.Fprintln(stderr, older+": until their upgrade, the script gets none of Slurm's variables but those in `env`")
	}
	if data := l.Spec.GetSpace().GetMap().GetData(); data.GetWrittenNumbers() && !info.GetKnowsWrittenValues() {
		data.WrittenNumbers = false
		fmt.Fprintln(stderr, older+": until their upgrade, tasks get the numbers of records in their shortest form, 1 for 1.0; after it, --fresh runs them again")
	}
	if l.Data == nil || info.GetKnowsRecords() {
		return nil
	}
	if err := jobfile.ToManifest(ctx, l); ctx.Err() != nil {
		return context.Cause(ctx)
	} else if err != nil {
		fmt.Fprintf(stderr, "%s, and this map needs their upgrade: %s\n", older, render.Clean(err.Error()))
		return nil
	}
	sub.Blobs = nil
	fmt.Fprintln(stderr, older+": until their upgrade, a map has no rows, its shards fail and run again whole, and workers read the data at this path")
	return nil
}

// withSourcePosition adds the position in the job file to a coordinator error about one of its
// fields. Other errors are returned unchanged.
func withSourcePosition(l *jobfile.Loaded, err error) error {
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Kind != client.Invalid && e.Kind != client.NotFound {
		return err
	}
	if at, ok := l.Locate(e.Msg, ""); ok {
		return at
	}
	return err
}

const (
	// stdinDir is in the state directory, and holds what `run --stdin` gives to tasks until the
	// command ends.
	stdinDir = "stdin"
	maxStdin = 1 << 30
)

// saveStdin reads standard input to its end into a file that each attempt can open.
func saveStdin(ctx context.Context, a *app) (path string, err error) {
	dir, err := a.stateDir(true)
	if err != nil {
		return "", err
	}
	dir = filepath.Join(dir, stdinDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	f, err := os.CreateTemp(dir, "")
	if err != nil {
		return "", err
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			_ = os.Remove(f.Name())
		}
	}()
	type result struct {
		n   int64
		err error
	}
	read := make(chan result, 1)
	go func() { // leaks when ctx ends: a read from a terminal cannot be interrupted
		n, err := io.Copy(f, io.LimitReader(a.in, maxStdin+1))
		read <- result{n, err}
	}()
	select {
	case got := <-read:
		if got.err != nil {
			return "", fmt.Errorf("read standard input: %w", got.err)
		}
		if got.n > maxStdin {
			return "", usagef("--stdin: standard input has more than %s: write it to a file, and run `sh -c 'PROGRAM < FILE'`", render.Bytes(maxStdin))
		}
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	return f.Name(), nil
}

// stdinHasData reports whether standard input is a pipe or file with unread data.
func stdinHasData(stdin io.Reader) bool {
	f, ok := stdin.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	switch {
	case err != nil:
		return false
	case info.Mode().IsRegular():
		at, err := f.Seek(0, io.SeekCurrent)
		return err == nil && at < info.Size()
	case info.Mode()&os.ModeNamedPipe != 0:
		fds := []unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLIN}}
		_, err := unix.Poll(fds, 0)
		return err == nil && fds[0].Revents&unix.POLLIN != 0
	}
	return false
}
