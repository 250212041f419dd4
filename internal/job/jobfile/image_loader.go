// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// imageLoader completes the container of a job: it resolves the image, copies what the job asks for from the
// image's configuration, and makes the sources of mounts absolute.
type imageLoader struct {
	o      Options
	report *report
	root   *node
	spec   *volleyv1.JobSpec
	// dir is the directory of the job file.
	dir string

	// local is the image if it is a file or directory, and path its absolute path. The caller closes it.
	local *image.Local
	path  string
}

// load reports what is wrong with the job. It returns an error if ctx has ended or the coordinator has failed.
func (il *imageLoader) load(ctx context.Context) error {
	c := il.spec.GetContainer()
	if il.loadMounts(c); il.report.failed() {
		return nil
	}
	n, key := imageNameNode(il.root)
	var img *volleyv1.Image
	var err error
	if image.IsPath(n.text) {
		img, err = il.open(ctx, n)
	} else if img, err = il.findLoaded(ctx, n.text); err != nil {
		return err
	} else if img == nil {
		img, err = project.Remember(il.o.Cache, "image", n.text, func() (*volleyv1.Image, error) { return il.resolve(ctx, n) })
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		il.report.errorf(n, key, il.directoryHint(n), "%v", err)
		return nil
	}
	c.Image = proto.CloneOf(img)
	c.Image.Name = n.text
	il.loadConfiguration(c)
	il.loadLogin(ctx, c.GetImage())
	il.checkVariables(il.root.get("env"), "env")
	for i, group := range listItems(il.root.get("multiNode").get("groups")) {
		il.checkVariables(group.get("env"), keyPath(indexPath("multiNode.groups", i), "env"))
	}
	return nil
}

// absolute returns the path on this machine that text, written at n, means.
func (il *imageLoader) absolute(n *node, text string) string {
	if home, _ := il.o.Getenv("HOME"); home != "" && (text == "~" || strings.HasPrefix(text, "~/")) {
		return filepath.Join(home, text[1:])
	}
	if n.src.name == imageFlag || n.src.name == mountFlag {
		if abs, err := filepath.Abs(text); err == nil {
			return abs
		}
	}
	if filepath.IsAbs(text) {
		return filepath.Clean(text)
	}
	return filepath.Join(il.dir, text)
}

// directoryHint says how to name a directory that was taken for an image of a registry, or returns "".
func (il *imageLoader) directoryHint(n *node) string {
	if _, err := os.Stat(il.absolute(n, n.text)); err != nil || image.IsPath(n.text) {
		return ""
	}
	return fmt.Sprintf("write ./%s for the file or directory of that name", clip(n.text, 200))
}

func (il *imageLoader) loadMounts(c *volleyv1.Container) {
	items := listItems(il.root.get("image").get("mounts"))
	for i, n := range items {
		m, key := c.GetMounts()[i], indexPath("image.mounts", i)
		written := m.GetSource()
		if written == "" {
			continue
		}
		if m.Source = il.absolute(n, written); il.o.Remote && filepath.IsAbs(written) {
			continue // only the nodes need to have it
		}
		_, err := os.Stat(m.GetSource())
		switch {
		case err == nil:
		case !errors.Is(err, fs.ErrNotExist):
			il.report.errorf(n, key, "", "%s: %s: %s", key, clip(written, 200), errorReason(err))
		case strings.Contains(written, "$"):
			il.report.errorf(n, key, "variables are not replaced: write the path, or . for the directory of the job file", "%s: %s: no such file or directory", key, clip(written, 200))
		default:
			il.report.errorf(n, key, "create it first; a source is a path, and there are no named volumes", "%s: %s: no such file or directory", key, clip(m.GetSource(), 200))
		}
	}
	if err := sharding.CheckContainer(c); err != nil {
		at := il.root.find("image." + fieldPath.FindString(err.Error()))
		il.report.errorf(at.node, at.path, "", "image.%v", err)
	}
}

// open reads an image from a file or directory.
func (il *imageLoader) open(ctx context.Context, n *node) (_ *volleyv1.Image, err error) {
	name := il.absolute(n, n.text)
	// NAME in PATH:NAME chooses one of several images in a file.
	for il.path = name; strings.Contains(il.path, ":"); il.path = il.path[:strings.LastIndexByte(il.path, ':')] {
		if _, err := os.Stat(il.path); err == nil {
			break
		}
	}
	if dirContains(il.path, il.dir) {
		return nil, fmt.Errorf("the image %s contains the job's own directory, so each run would change it", clip(n.text, 200))
	}
	open := image.Open
	if il.o.Reread {
		open = image.Reread
	}
	il.local, err = project.Remember(il.o.Cache, "local image", name, func() (*image.Local, error) { return open(ctx, name, il.o.CacheDir) })
	if err != nil {
		return nil, err
	}
	img, warnings := il.local.ForJob(il.variablesOfJob())
	for _, warning := range warnings {
		il.report.warn(n.location(), warning)
	}
	return img, nil
}

// variablesOfJob returns the argument of image.Local.ForJob.
func (il *imageLoader) variablesOfJob() map[string]*string {
	variables := map[string]*string{}
	for _, v := range il.spec.GetEnv() {
		variables[v.GetName()] = nil
		if value, ok := literalWord(v.GetValue()); ok && len(il.report.late.placeholdersIn(value)) == 0 {
			variables[v.GetName()] = &value
		}
	}
	for _, group := range il.spec.GetMultiNode().GetGroups() {
		for _, v := range group.GetEnv() {
			variables[v.GetName()] = nil
		}
	}
	for _, s := range il.spec.GetSecrets() {
		variables[s.GetName()] = nil
	}
	return variables
}

// findLoaded returns the image that the cluster keeps under a name, or nil.
func (il *imageLoader) findLoaded(ctx context.Context, name string) (_ *volleyv1.Image, err error) {
	var images []*volleyv1.Image
	if il.o.LoadedImages != nil {
		images, err = project.Remember(il.o.Cache, "loaded images", "", func() ([]*volleyv1.Image, error) { return il.o.LoadedImages(ctx) })
	}
	return image.FindLoaded(images, name), err
}

// canonicalName is the same for all spellings of a name. One that no registry would accept stays as it is.
func canonicalName(name string) string {
	if full, err := image.Canonical(name); err == nil {
		return full
	}
	return name
}

// resolve asks the registry. If it cannot be reached, the image that this directory got last will do: workers
// probably have it.
func (il *imageLoader) resolve(ctx context.Context, n *node) (*volleyv1.Image, error) {
	last := newLastImage(il.o.CacheDir, il.dir, canonicalName(n.text))
	img, err := image.Resolve(ctx, n.text)
	if err == nil && !il.o.DryRun {
		last.save(img)
	}
	if !errors.Is(err, image.ErrUnreachable) {
		return img, err
	}
	img, at := last.read()
	if img == nil {
		return nil, err
	}
	il.report.warn(n.location(), finding.RegistryUnreachable.New(n.text,
		fmt.Sprintf("%v; going on with %s, the digest that this folder resolved last (%s)", err, imagespec.ShortDigest(img.GetDigest()), at.Format(time.DateTime)),
		"digest", img.GetDigest()))
	return img, nil
}

// loadConfiguration copies the image's own ENTRYPOINT, CMD, USER and WORKDIR where the job asks for them.
func (il *imageLoader) loadConfiguration(c *volleyv1.Container) {
	keys, ownCommand := il.root.get("image"), runsImageCommand(il.root)
	entrypoint, directory := keys.get("entrypoint"), keys.get("directory")
	hasOwnEntrypoint := len(c.GetEntrypoint()) > 0
	if isFromImage(entrypoint) || ownCommand && entrypoint == nil {
		c.Entrypoint = il.setting("ENTRYPOINT", "image.entrypoint", (*volleyv1.ImageVariant).GetEntrypoint)
	}
	if isFromImage(directory) || ownCommand && directory == nil {
		c.Directory = path.Join("/", il.setting("WORKDIR", "image.directory", func(v *volleyv1.ImageVariant) []string { return []string{v.GetDirectory()} })[0])
	}
	if isFromImage(keys.get("user")) {
		c.User = cmp.Or(il.setting("USER", "image.user", func(v *volleyv1.ImageVariant) []string { return []string{v.GetUser()} })[0], "root")
		if !sharding.IsImageUser(c.GetUser()) { // a group by its name
			c.User, _, _ = strings.Cut(c.GetUser(), ":")
		}
	}
	if !ownCommand {
		return
	}
	words := c.GetEntrypoint()
	if !hasOwnEntrypoint { // as in Docker, CMD has the arguments of the image's own ENTRYPOINT only
		words = slices.Concat(words, il.setting("CMD", "command", (*volleyv1.ImageVariant).GetCmd))
	}
	if len(words) == 0 || words[0] == "" {
		n, key := imageNameNode(il.root)
		il.report.errorf(n, key, "add `command: [program, argument, …]`, or a command after `--`", "the job has neither command nor run, and the image %s has no CMD", clip(n.text, 200))
	}
	c.Entrypoint = nil
	for _, w := range words {
		il.spec.Command = append(il.spec.Command, sharding.EscapeTemplate(w))
	}
}

// setting returns a part of the image's configuration. A job has one value for all platforms, so it reports an
// image whose variants differ. key is the key that sets the value instead.
func (il *imageLoader) setting(what, key string, of func(*volleyv1.ImageVariant) []string) []string {
	variants := il.spec.GetContainer().GetImage().GetVariants()
	first := variants[0]
	if i := slices.IndexFunc(variants, func(v *volleyv1.ImageVariant) bool { return !slices.Equal(of(v), of(first)) }); i >= 0 {
		n, at := imageNameNode(il.root)
		il.report.errorf(n, at, "write the value as `"+key+"`", "the image's %s is %.200q for %s, and %.200q for %s",
			what, strings.Join(of(first), " "), first.GetPlatform(), strings.Join(of(variants[i]), " "), variants[i].GetPlatform())
	}
	return of(first)
}

// variableUseRE matches $NAME and ${NAME}.
var variableUseRE = lazyregexp.New(`\$(\w+|\{\w+\})`)

// checkVariables warns of values that are written as for ENV in a Dockerfile, which replaces $PATH. env may be nil.
func (il *imageLoader) checkVariables(env *node, at string) {
	if env == nil {
		return
	}
	img := il.spec.GetContainer().GetImage()
	if il.local != nil {
		img = il.local.Image // without the job's variables
	}
	ofImage := make(map[string]string)
	for _, item := range img.GetVariants()[0].GetEnv() {
		name, value, _ := strings.Cut(item, "=")
		ofImage[name] = value
	}
	for _, e := range env.entries {
		literal, isComplete := "", true
		whole := variableUseRE.ReplaceAllStringFunc(e.val.text, func(use string) string {
			name := strings.Trim(use, "${}")
			value, ok := ofImage[name]
			if ok || name == e.key.text {
				literal = use
			}
			isComplete = isComplete && ok
			return sharding.EscapeTemplate(value)
		})
		if literal == "" {
			continue
		}
		hint := "write the whole value, or `export` it in `run`"
		if isComplete {
			hint = fmt.Sprintf("for the image's value, write %s: %q", e.key.text, whole)
		}
		key := keyPath(at, e.key.text)
		il.report.warn(e.val.location(), finding.VariableNotExpanded.NewWithRemedy(e.key.text,
			fmt.Sprintf("%s: %s is passed on literally, because no shell reads it", key, literal), hint))
	}
}

// loadLogin adds the secret for `login: submitter`. An image that is not pulled needs none.
func (il *imageLoader) loadLogin(ctx context.Context, img *volleyv1.Image) {
	const key = "image.login"
	n := il.root.get("image").get("login")
	if n == nil || n.text != "submitter" || img.GetRepository() == "" {
		return
	}
	login, err := project.Remember(il.o.Cache, "login", img.GetName(), func() (string, error) { return image.Login(ctx, img) })
	if err != nil {
		il.report.errorf(n, key, "", "%s: %v", key, err)
		return
	}
	il.spec.Secrets = append(il.spec.Secrets, &volleyv1.Secret{Name: imagespec.LoginSecret, Value: login})
}
