// SPDX-License-Identifier: Apache-2.0

package image

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type entries = []imagetest.Entry

func writeFile(t *testing.T, data []byte) string {
	t.Helper()
	return filepath.Join(imagetest.WriteDir(t, t.TempDir(), imagetest.File("image", string(data))), "image")
}

// openSettled opens an image as if its files were old.
func openSettled(t *testing.T, path, cacheDir string) *Local {
	t.Helper()
	l, err := open(t.Context(), path, newCache(cacheDir), time.Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// readLayers returns the layers of the first variant.
func readLayers(l *Local) (all layers, err error) {
	for _, layer := range l.Image.GetVariants()[0].GetLayers() {
		r, err := l.OpenLayer(layer.GetDigest())
		if err != nil {
			return nil, err
		}
		data, err := io.ReadAll(r)
		if err = errors.Join(err, r.Close()); err != nil {
			return nil, err
		}
		all = append(all, data)
	}
	return all, nil
}

func blobFile(l imagetest.Layer) string { return "blobs/" + strings.Replace(l.Digest(), ":", "/", 1) }

func without(all entries, name string) entries {
	return slices.DeleteFunc(slices.Clone(all), func(e imagetest.Entry) bool { return e.Name == name })
}

// withDockerManifest adds to the OCI layout of one image what Docker 25 and later write beside it.
func withDockerManifest(t *testing.T, layout entries, tag string, all layers) entries {
	e := dockerEntry{Config: layout[len(all)+1].Name, RepoTags: []string{tag}}
	for _, l := range all {
		e.Layers = append(e.Layers, blobFile(l))
	}
	text, err := json.Marshal([]dockerEntry{e})
	if err != nil {
		t.Fatal(err)
	}
	return append(slices.Clone(layout), imagetest.File("manifest.json", string(text)))
}

func TestOpen(t *testing.T) {
	t.Parallel()
	want := layers{layerWith("a"), layerWith("b").Gzip(), layerWith("a")}
	img := imagetest.Image{Platform: "linux/arm64", Layers: want, Cmd: []string{"run"}}
	app, other := imagetest.Tag("localhost/app:1", img), imagetest.Tag("other:1", simpleImage(""))
	index := imagetest.OCILayout(imagetest.Tag(app.Tag, img, simpleImage("linux/s390x"), simpleImage("linux/386"), simpleImage("unknown/unknown")))
	for what, tt := range map[string]struct {
		files             entries
		choice, platforms string
	}{
		"old docker save":     {imagetest.DockerSave(app), "", "linux/arm64"},
		"new docker save":     {withDockerManifest(t, imagetest.OCILayout(app), app.Tag, want), "", "linux/arm64"},
		"with containerd":     {withDockerManifest(t, without(index, blobFile(layerWith("linux/386"))), app.Tag, want), "", "linux/arm64 linux/s390x"},
		"OCI layout":          {imagetest.OCILayout(app), "", "linux/arm64"},
		"several, docker":     {imagetest.DockerSave(other, app), ":app:1", "linux/arm64"},
		"several, OCI layout": {imagetest.OCILayout(other, app), ":localhost/app:1", "linux/arm64"},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			archive, cacheDir := imagetest.Tar(tt.files...), t.TempDir()
			for _, path := range []string{writeFile(t, archive), writeFile(t, archive.Gzip()), imagetest.WriteDir(t, t.TempDir(), tt.files...)} {
				for _, cached := range []bool{false, true} {
					l := openSettled(t, path+tt.choice, cacheDir)
					if (l.files == nil) != cached {
						t.Errorf("cached: %v, files: %v", cached, l.files)
					}
					if strings.Join(imagespec.Platforms(l.Image), " ") != tt.platforms || !slices.Equal(l.Tags, []string{app.Tag}) ||
						l.Image.GetName() != path+tt.choice || !slices.Equal(l.Image.GetVariants()[0].GetCmd(), img.Cmd) {
						t.Errorf("%v with tags %q", l.Image, l.Tags)
					}
					if got, err := readLayers(l); !cmp.Equal(got, want) {
						t.Errorf("other layers: %v", err)
					}
				}
			}
		})
	}
}

// armProgram is the beginning of a program for arm64.
var armProgram = imagetest.File("usr/bin/sh", "\x7fELF\x02\x01\x01"+strings.Repeat("\x00", 9)+"\x02\x00\xb7\x00").WithMode(0o755)

func TestOpenRoot(t *testing.T) {
	t.Parallel()
	files := entries{armProgram, imagetest.Hardlink("usr/bin/dash", "usr/bin/sh"), imagetest.Symlink("bin", "/usr/bin"), imagetest.File("proc/1/status", ""), imagetest.File("manifest.json", "{}")}
	exported := imagetest.Tar(files...).Gzip()
	l := openSettled(t, writeFile(t, exported), "")
	if got, err := readLayers(l); !cmp.Equal(got, layers{exported}) || imagespec.Variant(l.Image, "linux/arm64") == nil {
		t.Errorf("docker export: %v, %v", l.Image, err)
	}

	root, cacheDir := imagetest.WriteDir(t, t.TempDir(), files...), t.TempDir()
	if err := os.Chtimes(filepath.Join(root, armProgram.Name), time.Time{}, time.Unix(1000, 9e8)); err != nil {
		t.Fatal(err)
	}
	l = openSettled(t, root, cacheDir)
	got, err := readLayers(l)
	if err != nil || imagespec.Variant(l.Image, "linux/arm64") == nil {
		t.Fatal(l.Image, err)
	}
	var names []string
	archive := tar.NewReader(bytes.NewReader(got[0]))
	for h, err := archive.Next(); err == nil; h, err = archive.Next() {
		if names = append(names, strings.TrimSpace(h.Name+" "+h.Linkname)); h.Name == "usr/bin/dash" && h.ModTime.Unix() != 1000 {
			t.Errorf("time: %v", h.ModTime)
		}
	}
	if diff := cmp.Diff([]string{"bin /usr/bin", "manifest.json", "proc/", "usr/", "usr/bin/", "usr/bin/dash", "usr/bin/sh usr/bin/dash"}, names); diff != "" {
		t.Error(diff)
	}
	if again := openSettled(t, root, cacheDir); again.files != nil || again.Image.GetDigest() != l.Image.GetDigest() {
		t.Errorf("a second time: %v, files: %v", again.Image, again.files)
	}

	imagetest.WriteDir(t, root, imagetest.File("manifest.json", "{ }"))
	if _, err := readLayers(l); !errors.Is(err, ErrWrongDigest) {
		t.Errorf("reading after a change: %v", err)
	}
	if openSettled(t, root, cacheDir).Image.GetDigest() == l.Image.GetDigest() {
		t.Error("the cache hides a change")
	}
}

func TestFreshFilesAreNotCached(t *testing.T) {
	t.Parallel()
	cacheDir := t.TempDir()
	l, err := open(t.Context(), writeFile(t, imagetest.Tar(armProgram)), newCache(cacheDir), time.Now().Add(-time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if found, _ := os.ReadDir(cacheDir); len(found) > 0 {
		t.Errorf("cached: %v", found)
	}
}

func TestOpenFails(t *testing.T) {
	t.Parallel()
	layer := layerWith("some content")
	a, b := imagetest.Tag("a:1", imagetest.Image{Layers: layers{layer}}), imagetest.Tag("b:1", simpleImage(""))
	archive := func(files entries) string { return writeFile(t, imagetest.Tar(files...)) }
	damaged := func(files entries) string {
		return writeFile(t, bytes.Replace(imagetest.Tar(files...), []byte("some"), []byte("Some"), 1))
	}
	for want, path := range map[string]string{
		"no such file or directory":                              filepath.Join(t.TempDir(), "none.tar"),
		`it has 2 images, ["a:1" "b:1"]: choose one with`:        archive(imagetest.DockerSave(a, b)),
		`it has no image "c", only ["a:1" "b:1"]`:                archive(imagetest.OCILayout(a, b)) + ":c",
		"layer 1: wrong digest":                                  damaged(imagetest.DockerSave(a)),
		imagespec.ShortDigest(layer.Digest()) + ": wrong digest": damaged(imagetest.OCILayout(a)),
		imagespec.ShortDigest(layer.Digest()) + " is missing":    archive(without(imagetest.OCILayout(a), blobFile(layer))),
		"the archive is cut off":                                 writeFile(t, imagetest.Tar(imagetest.DockerSave(a)...)[:1000]),
		"it is no tar archive":                                   writeFile(t, []byte("FROM python")),
		"run `apptainer build --sandbox rootfs ":                 writeFile(t, []byte("#!/usr/bin/env run-singularity\n\x00SIF_MAGIC\x00")),
		"run `unsquashfs -d rootfs ":                             writeFile(t, []byte("hsqs")),
		"run `xz -d ":                                            writeFile(t, []byte("\xfd7zXZ\x00")),
		`but in "a/rootfs": make the archive with`:               writeFile(t, imagetest.Tar(imagetest.File("a/rootfs/usr/bin/sh", armProgram.Data)).Gzip()),
		`but in "rootfs": name that directory`:                   imagetest.WriteDir(t, t.TempDir(), imagetest.File("notes", ""), imagetest.File("rootfs/usr/bin/sh", armProgram.Data)),
		"it has a Dockerfile: build the image":                   imagetest.WriteDir(t, t.TempDir(), imagetest.File("Dockerfile", "")),
		"it is no image: it has no valid manifest.json":          imagetest.WriteDir(t, t.TempDir(), imagetest.File("train.py", "")),
	} {
		_, err := Open(t.Context(), path, "")
		wantError(t, err, want)
	}
}

func TestUnreadableRoot(t *testing.T) {
	t.Parallel()
	if os.Geteuid() == 0 {
		t.Skip("root reads everything")
	}
	root := imagetest.WriteDir(t, t.TempDir(), armProgram, imagetest.File("etc/shadow", "x").WithMode(0))
	_, err := Open(t.Context(), root, "")
	wantError(t, err, "shadow: permission denied: run `chmod -R u+rX "+root)
}

func TestEnvOfRoot(t *testing.T) {
	t.Parallel()
	const usual = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	script := func(name, text string) imagetest.Entry { return imagetest.File(".singularity.d/env/"+name, text) }
	lines := "PATH=/opt/bin\nA=\"x\" $y=\n"
	for what, tt := range map[string]struct {
		files         entries
		want, skipped string
	}{
		"Apptainer": {files: entries{
			script("90-environment.sh", "# note\nexport PATH=/mine:$PATH L=/l${L:+:$L}\nB='$b'; export B\nexport A=\"${A:-other}\""),
			script("10-docker2singularity.sh", "#!/bin/sh\nexport PATH=\"/opt/bin\"\n"+`export A="${A:-"a \"b\" }"}"`+"\n"+`export E="${E:-}"`),
			script("99-base.sh", "PS1='Apptainer> '"),
		}, want: `A=a "b" }|B=$b|E=|L=/l|PATH=/mine:/opt/bin`},
		"commands": {
			entries{script("91-environment.sh", ". /conda.sh\nA=$(id)\nB=$HOME/b\nC=~/c\nD=d\nE=1 run")},
			"D=d|" + usual, `91-environment.sh are read, not ". /conda.sh; A=$(id); B=$HOME/b; C=~/c; E=1 run"`,
		},
		"malformed":    {entries{script("90-environment.sh", "A='")}, usual, "without closing quote"},
		"enroot":       {entries{imagetest.File("etc/environment", lines), imagetest.File("etc/rc", `cd "/" && unset OLDPWD || exit 1`)}, `A="x" $y=|PATH=/opt/bin`, ""},
		"not enroot":   {entries{imagetest.File("etc/environment", lines)}, usual, ""},
		"Charliecloud": {entries{imagetest.File("ch/environment", lines+"more")}, `A="x" $y=|PATH=/opt/bin`, `not "more"`},
	} {
		path, cacheDir := writeFile(t, imagetest.Tar(append(tt.files, armProgram)...)), t.TempDir()
		for range 2 { // the second from the cache
			l := openSettled(t, path, cacheDir)
			if tt.skipped != "" {
				findingtest.WantKind(t, finding.ImageVariablesGuessed, l.Warnings...)
			}
			got := strings.Join(l.Image.GetVariants()[0].GetEnv(), "|")
			warnings := findingtest.Lines(l.Warnings...)
			if got != tt.want || !strings.Contains(warnings, tt.skipped) || tt.skipped == "" && warnings != "" {
				t.Errorf("%s: %s, with the warnings %q", what, got, warnings)
			}
		}
	}
}

func TestFindLoaded(t *testing.T) {
	t.Parallel()
	images := []*volleyv1.Image{{Name: "localhost/mine:latest"}, {Name: "localhost/both:1"}, {Name: "docker.io/library/both:1"}}
	for name, want := range map[string]string{
		"mine": "localhost/mine:latest", "both:1": "docker.io/library/both:1", "localhost/both:1": "localhost/both:1", "docker.io/library/mine": "", "mine:2": "",
	} {
		if got := FindLoaded(images, name).GetName(); got != want {
			t.Errorf("%s finds %q, want %q", name, got, want)
		}
	}
}
