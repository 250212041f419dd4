// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/coordinator/awsbatch"
	"github.com/volley-batch/volley/internal/job/definition"
	"github.com/volley-batch/volley/internal/text/indexlist"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newDefinitionCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "definition COMMAND",
		Short: "Keep job files in the cluster, to submit them by name",
		Long: `A job definition is a job file, with the files that it needs, that the coordinator keeps.
Ref::NAME in its command, run or env stands for a parameter. Everybody may read a
definition and its files, and submit jobs from it.

NAME:REVISION is one revision. NAME is the newest active one that you, your groups or an
operator have registered; if there is none, that of anybody.`,
		Example: "  volley definition register align.yaml\n  volley submit --definition align --param sample=s17",
	}, newDefinitionRegisterCommand(a), newDefinitionLsCommand(a), newDefinitionShowCommand(a), newDefinitionDeregisterCommand(a))
}

func newDefinitionRegisterCommand(a *app) *cobra.Command {
	var from jobSource
	from.Register = true
	c := &cobra.Command{
		Use:   "register FILE | - | -- COMMAND...",
		Short: "Store a job as the next revision of its name",
		Long: `Store a job as the next revision of its name, with its files as they are now. --param
sets defaults.

Each submit takes the values of passEnv and secrets from its own shell, and looks up the
tag of an image again.`,
		Example:           "  volley definition register align.yaml --tag team=genomics\n  volley definition register --set name=hello --param who=world -- echo Ref::who",
		Args:              from.parseArgs,
		ValidArgsFunction: completeFile,
		RunE:              func(cmd *cobra.Command, _ []string) error { return registerDefinition(cmd.Context(), a, &from) },
	}
	a.outputFlag(c, "table", "table, json, yaml or name")
	from.register(c)
	return c
}

func registerDefinition(ctx context.Context, a *app, from *jobSource) (err error) {
	format, err := a.format()
	if err != nil {
		return err
	}
	useLanguageOf(a, &from.Source)
	j, err := newLauncher(a).LoadJob(ctx, &from.Source)
	if err != nil {
		return err
	}
	defer j.Close()
	s, err := opener(a).Open(ctx, folder.Needs{Create: true})
	if err != nil {
		return err
	}
	defer s.CloseWithError(&err)
	submitter := newLauncher(a).NewSubmitter(s)
	if err := newLauncher(a).PrepareJob(ctx, submitter, j); err != nil {
		return err
	}
	d, err := submitter.Register(ctx, j)
	if err != nil {
		return err
	}
	switch format {
	case render.FormatJSON, render.FormatYAML:
		return render.One(a.out, format, render.Message(d))
	case render.FormatName:
		_, err = fmt.Fprintln(a.out, definition.ID(d))
		return err
	}
	next := []string{"volley submit --definition", d.GetName()}
	for _, name := range requiredParameters(d) {
		next = append(next, "--param", name+"=…")
	}
	files := inputNames(d.GetSpec().GetInputs())
	if files != "" {
		files = ", with " + files
	}
	_, err = fmt.Fprintf(a.out, "definition %s registered%s\nnext: %s\n", definition.ID(d), files, strings.Join(next, " "))
	return err
}

func newDefinitionLsCommand(a *app) *cobra.Command {
	var all bool
	var limit int
	c := &cobra.Command{
		Use:               "ls [NAME]",
		Short:             "List the active revisions of definitions",
		Long:              "List the active revisions of all definitions, or of one: by name, and the newest first.",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: remoteCompleter(a, 1, offerDefinitions),
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "also list deregistered revisions")
	c.Flags().IntVarP(&limit, "limit", "n", 50, "list at most this many rows; 0: all")
	return listCommand(a, c, "definitions", definitionListing, func(ctx context.Context, s *session, args []string) (list []*volleyv1.Definition, _ error) {
		if limit < 0 {
			return nil, usagef("--limit %d: want a number from 0", limit)
		}
		req := &volleyv1.ListDefinitionsRequest{Name: strings.Join(args, ""), NewestFirst: true}
		if !all {
			req.Active = new(true)
		}
		more := false
		for d, err := range firstN(s.Definitions(ctx, req), limit, &more) {
			if err != nil {
				return nil, err
			}
			list = append(list, d)
		}
		if more {
			fmt.Fprintf(a.err, "the list stops after %s: --limit 0 lists all\n", render.Plural(limit, "row"))
		}
		return list, nil
	})
}

func definitionListing(now time.Time) render.Listing[*volleyv1.Definition] {
	type row = *volleyv1.Definition
	return render.Listing[row]{
		Name: definition.ID,
		Columns: []render.Column[row]{
			{Name: "DEFINITION", Cell: definition.ID},
			{Name: "STATUS", Cell: definitionStatus},
			{Name: "USER", Varied: true, Cell: func(d row) string { return cmp.Or(d.GetUser(), "-") }},
			{Name: "REGISTERED", Cell: func(d row) string { return render.Ago(d.GetRegisteredAt(), now) }},
			{Name: "IMAGE", Sparse: true, Cell: func(d row) string { return cmp.Or(d.GetSpec().GetContainer().GetImage().GetName(), "-") }},
			{Name: "PARAMETERS", Sparse: true, Cell: func(d row) string {
				return strings.Join(append(requiredParameters(d), assignments(d.GetParameters())...), " ")
			}},
			{Name: "NOTE", Sparse: true, Cell: definitionNote},
			{Name: "TAGS", Wide: true, Sparse: true, Cell: func(d row) string { return strings.Join(assignments(d.GetTags()), " ") }},
			{Name: "COMMAND", Wide: true, Cell: func(d row) string { return commandLine(d.GetSpec()) }},
		},
	}
}

// definitionNote sums up what `definition show` warns of. AWS clients print nothing of it at a registration.
func definitionNote(d *volleyv1.Definition) string {
	if d.GetSpec().GetAws().GetStartError() != "" {
		return "cannot start"
	}
	if n := len(awsbatch.DefinitionFindings(d)); n > 0 {
		return render.Plural(n, "warning")
	}
	return ""
}

func definitionStatus(d *volleyv1.Definition) string {
	if d.GetDeregisteredAt() != 0 {
		return "INACTIVE"
	}
	return "ACTIVE"
}

// requiredParameters returns the names of the parameters that have no default.
func requiredParameters(d *volleyv1.Definition) []string {
	return definition.Missing(d.GetSpec(), definition.Merge(d.GetParameters(), nil))
}

// assignments returns key=value for each tag or parameter, safe to print and of a length for people.
func assignments[T interface {
	GetKey() string
	GetValue() string
}](list []T) (texts []string) {
	for _, item := range list {
		texts = append(texts, render.Truncate(render.Clean(item.GetKey()+"="+item.GetValue()), 400))
	}
	return texts
}

// addDefinitionFacts adds the definition, the parameters and the tags of a job.
func addDefinitionFacts(f *facts, d *volleyv1.JobDetail) {
	f.add("definition", "%s", render.Clean(d.GetJob().GetDefinition()))
	for _, text := range assignments(d.GetSpec().GetOrigin().GetParameters()) {
		f.add("parameter", "%s", text)
	}
	for _, text := range assignments(d.GetJob().GetTags()) {
		f.add("tag", "%s", text)
	}
}

func newDefinitionShowCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:               "show NAME[:REVISION]",
		Short:             "Describe a definition",
		Long:              "Describe a definition: its command, parameters, files and tags, and what a submit must give it.",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: remoteCompleter(a, 1, offerDefinitions),
	}
	ask := func(ctx context.Context, s *session, args []string) (*volleyv1.Definition, error) {
		d, err := s.Definition(ctx, args[0])
		a.takeWarnings("", awsbatch.DefinitionFindings(d)) // for JSON; the table has them among its facts
		return d, err
	}
	return showCommand(a, c, "table, json, yaml or name", ask, func(d *volleyv1.Definition, format render.Format) (err error) {
		if format == render.FormatName {
			_, err = fmt.Fprintln(a.out, definition.ID(d))
			return err
		}
		_, err = fmt.Fprintf(a.out, "%s  %s\n%s", a.outStyle().Bold(definition.ID(d)), definitionStatus(d), definitionFacts(d, a.outStyle()))
		return err
	})
}

func definitionFacts(d *volleyv1.Definition, style render.Style) *facts {
	f, spec := &facts{style: style}, d.GetSpec()
	f.add("command", "%s", commandLine(spec))
	for _, g := range spec.GetMultiNode().GetGroups() {
		f.add(fmt.Sprintf("from node %d", g.GetFirst()), "%s", commandLine(&volleyv1.JobSpec{Command: g.GetCommand(), Run: g.GetRun()}))
	}
	for _, name := range requiredParameters(d) {
		f.add("parameter", "%s, without a default", name)
	}
	for _, text := range assignments(d.GetParameters()) {
		f.add("parameter", "%s", text)
	}
	variables := slices.Clone(d.GetPassEnv())
	for _, s := range spec.GetSecrets() {
		variables = append(variables, s.GetName()+" (secret)")
	}
	f.add("from your shell", "%s", render.Clean(strings.Join(variables, ", ")))
	addContainerFacts(f, spec.GetContainer())
	f.add("platform", "%s", render.Clean(spec.GetAws().GetPlatform()))
	switch space := spec.GetSpace(); {
	case space.GetMap() != nil:
		f.add("map", "%s of %s", render.Plural(space.GetMap().GetData().GetRecords(), "record"), render.Clean(space.GetMap().GetOver()))
	case space.GetSweep() != nil:
		f.add("sweep", "%s", strings.ToLower(render.Enum(space.GetSweep().GetSampler())))
	case len(spec.GetArrayIndexes()) > 0:
		f.add("array", "%s with %s", render.Plural(space.GetArray(), "task"), indexlist.Describe(spec.GetArrayIndexes(), space.GetArray()))
	case space != nil:
		f.add("array", "%s", render.Plural(space.GetArray(), "task"))
	}
	f.add("nodes", "%s", multiNodeText(spec.GetMultiNode()))
	f.add("workdir", "%s", render.Clean(spec.GetWorkdir()))
	f.add("files", "%s", inputNames(spec.GetInputs()))
	f.add("queue", "%s", spec.GetQueue())
	f.add("resources", "%s", resourcesText(spec.GetResources()))
	f.add("placement", "%s", placementText(spec.GetPlacement()))
	if n := spec.GetRetry().GetAttempts(); n > 1 {
		f.add("attempts", "%d", n)
	}
	if ms := spec.GetTimeoutMs(); ms > 0 {
		f.add("timeout", "%s", render.Duration(time.Duration(ms)*time.Millisecond))
	}
	if ms := spec.GetSilenceTimeoutMs(); ms > 0 {
		f.add("silence timeout", "%s", render.Duration(time.Duration(ms)*time.Millisecond))
	}
	f.addWarnings(awsbatch.DefinitionFindings(d))
	f.add("cannot start", "%s", render.Clean(spec.GetAws().GetStartError()))
	for _, text := range assignments(d.GetTags()) {
		f.add("tag", "%s", text)
	}
	through := ""
	if d.GetAwsJson() != "" {
		through = ", through the AWS Batch endpoint"
	}
	f.add("registered", "%s by %s%s", render.Time(d.GetRegisteredAt()), cmp.Or(render.Clean(d.GetUser()), "-"), through)
	if at := d.GetDeregisteredAt(); at != 0 {
		f.add("deregistered", "%s", render.Time(at))
	}
	return f
}

// inputNames lists the first files and directories at the top of a job's directory.
func inputNames(inputs []*volleyv1.Input) string {
	const most = 8
	top := map[string]bool{}
	for _, in := range inputs {
		name := in.GetPath()
		for dir := path.Dir(name); dir != "." && dir != "/" && path.Base(dir) != ".."; dir = path.Dir(dir) {
			name = dir
		}
		top[name] = true
	}
	names := slices.Sorted(maps.Keys(top))
	if len(names) > most {
		names = append(names[:most], fmt.Sprintf("and %d more", len(names)-most))
	}
	return render.Clean(strings.Join(names, ", "))
}

func newDefinitionDeregisterCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "deregister NAME:REVISION...",
		Short: "Take revisions out of use",
		Long: `Take revisions out of use: no job can be submitted from them. Jobs that exist go on.
The revision is forgotten when an ended job would be. Whoever registered it, the leaders
of their group and operators may do this.`,
		Example:           "  volley definition deregister align:3\n  volley definition ls align -n 0 -o name | xargs volley definition deregister",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: remoteCompleter(a, 0, offerRevisions),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, id := range args {
				if _, revision, ok := definition.ParseID(id); !ok || revision == 0 {
					return usagef("definition %q: want NAME:REVISION; `volley definition ls` lists them", id)
				}
			}
			return a.withSession(cmd.Context(), func(s *session) error {
				for _, id := range args {
					if err := s.DeregisterDefinition(cmd.Context(), id); err != nil {
						return err
					}
					fmt.Fprintf(a.out, "definition %s deregistered\n", render.Clean(id))
				}
				return nil
			})
		},
	}
}

// offerRevisions offers NAME:REVISION of the first active definitions.
func offerRevisions(ctx context.Context, s *session, args []string, prefix string) (list []cobra.Completion, _ error) {
	const mostRead = 1000
	for d, err := range firstN(s.Definitions(ctx, &volleyv1.ListDefinitionsRequest{Active: new(true), NewestFirst: true}), mostRead, nil) {
		if err != nil {
			return nil, err
		}
		if id := definition.ID(d); strings.HasPrefix(id, prefix) && !slices.Contains(args, id) {
			list = append(list, id)
		}
	}
	return list, nil
}

// offerDefinitions offers names, and revisions once a colon is typed.
func offerDefinitions(ctx context.Context, s *session, args []string, prefix string) ([]cobra.Completion, error) {
	list, err := offerRevisions(ctx, s, args, prefix)
	if !strings.Contains(prefix, ":") {
		for i, id := range list {
			list[i], _, _ = strings.Cut(id, ":")
		}
	}
	return slices.Compact(list), err
}
