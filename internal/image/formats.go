// SPDX-License-Identifier: Apache-2.0

package image

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// dockerEntry is an image in the manifest.json of `docker save` (moby/docker-image-spec 1.3, spec.md).
type dockerEntry struct {
	Config           string
	RepoTags, Layers []string
}

// describeFiles finds the format of the files, and reads all layers of the chosen image.
// whole reads the files as one layer.
func describeFiles(ctx context.Context, f *files, choice string, whole func() io.ReadCloser) (*description, error) {
	var index *manifest
	if f.has("oci-layout") {
		data, err := f.read("index.json")
		if err == nil {
			index, err = parseManifest(data)
		}
		if err != nil {
			return nil, err
		}
	}
	// A root directory may have a file of this name too, so a failure only rules a format out.
	data, _ := f.read("manifest.json")
	var entries []dockerEntry
	isDocker := json.Unmarshal(data, &entries) == nil && len(entries) > 0 && entries[0].Config != ""
	// Docker 25 and later write both formats. Only the OCI layout has all platforms of an index.
	if index != nil && (!isDocker || slices.ContainsFunc(index.Manifests, isIndex)) {
		return describeLayout(ctx, f, index, choice)
	}
	if isDocker {
		return describeDockerSave(ctx, f, entries, choice)
	}
	if choice != "" {
		return nil, fmt.Errorf("it has no names of images, so none is %q", choice)
	}
	if m, err := parseManifest(data); err == nil && m.Config.Digest != "" {
		return describeManifest(ctx, f, data)
	}
	return describeRoot(ctx, f, whole)
}

func isIndex(d descriptor) bool {
	return strings.Contains(d.MediaType, ".index.") || strings.Contains(d.MediaType, ".list.")
}

// candidate is one of the images in a file.
type candidate struct {
	digest string
	tags   []string
}

// choose returns the position of the image with a name, or of the only one.
func choose(images []candidate, choice string) (int, error) {
	if len(images) == 0 {
		return 0, errors.New("it lists no image")
	}
	if len(images) == 1 && choice == "" {
		return 0, nil
	}
	var names []string
	for i, img := range images {
		own := img.tags
		if len(own) == 0 {
			own = []string{imagespec.ShortDigest(img.digest)}
		}
		if slices.ContainsFunc(own, func(tag string) bool { return sameName(tag, choice) }) {
			return i, nil
		}
		names = append(names, own...)
	}
	if choice != "" {
		return 0, fmt.Errorf("it has no image %q, only %.500q", choice, names)
	}
	return 0, fmt.Errorf("it has %d images, %.500q: choose one with PATH:NAME", len(images), names)
}

// sameName allows for podman, which puts localhost/ before the names of images that it has built.
func sameName(tag, choice string) bool {
	full, err := Canonical(choice)
	a, _ := Canonical(tag)
	b, _ := Canonical(strings.TrimPrefix(tag, "localhost/"))
	return choice != "" && tag == choice || err == nil && (a == full || b == full)
}

func describeLayout(ctx context.Context, f *files, index *manifest, choice string) (*description, error) {
	// Entries with the same digest are one image with several names. Entries with
	// the same name and a platform each are one image too.
	var images []candidate
	var entries [][]descriptor
	for _, d := range chooseManifests(index.Manifests) {
		tag := cmp.Or(d.Annotations["io.containerd.image.name"], d.Annotations["org.opencontainers.image.ref.name"])
		i := slices.IndexFunc(images, func(c candidate) bool {
			return c.digest == d.Digest || d.Platform.OS != "" && (slices.Contains(c.tags, tag) || tag == "" && len(c.tags) == 0)
		})
		if i < 0 || images[i].digest != d.Digest && entries[i][0].Platform == d.Platform {
			i, images, entries = len(images), append(images, candidate{digest: d.Digest}), append(entries, nil)
		}
		if tag != "" && !slices.Contains(images[i].tags, tag) {
			images[i].tags = append(images[i].tags, tag)
		}
		if len(entries[i]) == 0 || images[i].digest != d.Digest {
			entries[i] = append(entries[i], d)
		}
	}
	i, err := choose(images, choice)
	if err != nil {
		return nil, err
	}
	var data []byte
	if len(entries[i]) == 1 {
		data, err = readVerified(ctx, f.readManifest, images[i].digest)
	} else {
		data, err = json.Marshal(manifest{Manifests: entries[i]})
	}
	if err != nil {
		return nil, fmt.Errorf("manifest %s: %w", imagespec.ShortDigest(images[i].digest), err)
	}
	d, err := describeManifest(ctx, f, data)
	if err != nil {
		return nil, err
	}
	d.Tags = images[i].tags
	return d, nil
}

func describeManifest(ctx context.Context, f *files, data []byte) (*description, error) {
	variants, err := readVariants(ctx, f, data)
	if err != nil {
		return nil, err
	}
	d := &description{Image: &volleyv1.Image{Digest: digestOf(data), Variants: variants}, Layers: map[string]string{}}
	for _, v := range variants {
		for _, layer := range v.GetLayers() {
			name := f.blobName(layer.GetDigest())
			found, _, err := measureFile(ctx, f, name)
			if err == nil {
				err = checkDigest(found.GetDigest(), layer.GetDigest())
			}
			if err != nil {
				return nil, fmt.Errorf("layer %s: %w", imagespec.ShortDigest(layer.GetDigest()), err)
			}
			layer.Size, d.Layers[layer.GetDigest()] = found.GetSize(), name
		}
	}
	return d, nil
}

// describeDockerSave gives the image the digest of its configuration, which
// `docker images` shows as its ID: the format has no manifest.
func describeDockerSave(ctx context.Context, f *files, entries []dockerEntry, choice string) (*description, error) {
	images := make([]candidate, len(entries))
	for i, e := range entries {
		images[i] = candidate{digest: strings.TrimPrefix(e.Config, "blobs/sha256/"), tags: e.RepoTags}
	}
	i, err := choose(images, choice)
	if err != nil {
		return nil, err
	}
	data, err := f.read(entries[i].Config)
	if err != nil {
		return nil, err
	}
	c, err := parseConfig(data)
	if err != nil {
		return nil, err
	}
	if listed, want := len(entries[i].Layers), len(c.RootFS.DiffIDs); listed != want {
		return nil, fmt.Errorf("manifest.json lists %d layers, the configuration %d", listed, want)
	}
	v := c.variant()
	d := &description{Image: &volleyv1.Image{Digest: digestOf(data)}, Tags: entries[i].RepoTags, Layers: map[string]string{}}
	for n, name := range entries[i].Layers {
		layer, plainDigest, err := measureFile(ctx, f, name)
		if err == nil && plainDigest == "" {
			plainDigest, err = decompressedDigest(ctx, f, name)
		}
		if err == nil {
			err = checkDigest(plainDigest, c.RootFS.DiffIDs[n])
		}
		if err != nil {
			return nil, fmt.Errorf("layer %d: %w", n+1, err)
		}
		v.Layers, d.Layers[layer.GetDigest()] = append(v.Layers, layer), name
	}
	d.Image.Variants, err = keepLinux([]*volleyv1.ImageVariant{v})
	return d, err
}

// measureFile returns the digest and size of a file, and the digest again unless it is compressed.
func measureFile(ctx context.Context, f *files, name string) (layer *volleyv1.ImageLayer, plainDigest string, err error) {
	r, err := f.open(name)
	if err != nil {
		return nil, "", err
	}
	if layer, err = measure(ctx, r); err == nil && formatOf(readHead(f, name)) == "" {
		plainDigest = layer.GetDigest()
	}
	return layer, plainDigest, err
}

func decompressedDigest(ctx context.Context, f *files, name string) (string, error) {
	r, err := f.open(name)
	if err != nil {
		return "", err
	}
	defer r.Close()
	plain, err := Decompress(r)
	if err != nil {
		return "", err
	}
	layer, err := measure(ctx, plain)
	return layer.GetDigest(), err
}

// measure reads and closes r.
func measure(ctx context.Context, r io.ReadCloser) (*volleyv1.ImageLayer, error) {
	defer r.Close()
	h := sha256.New()
	size, err := io.Copy(h, contextReader{ctx, r})
	return &volleyv1.ImageLayer{Digest: imagespec.FormatDigest(h.Sum(nil)), Size: size}, err
}

// readHead returns up to 64 bytes of a file, and none of one that cannot be read.
func readHead(f *files, name string) []byte {
	r, err := f.open(name)
	if err != nil {
		return nil
	}
	defer r.Close()
	head, _ := io.ReadAll(io.LimitReader(r, 64))
	return head
}

// describeRoot takes the files for a root directory, as `docker export` writes it.
func describeRoot(ctx context.Context, f *files, whole func() io.ReadCloser) (*description, error) {
	hasSystem := slices.ContainsFunc(f.names, func(name string) bool {
		top, _, _ := strings.Cut(name, "/")
		return top == "bin" || top == "usr" || top == "etc"
	})
	if (f.has("Dockerfile") || f.has("Containerfile")) && !slices.Contains(f.names, "usr") {
		return nil, errors.New("it has a Dockerfile: build the image with Docker or podman, and push or save it")
	}
	if below := findNestedImage(f); below != "" && !hasSystem {
		if f.dir != nil {
			return nil, fmt.Errorf("the image is not at its top, but in %.200q: name that directory", below)
		}
		return nil, fmt.Errorf("the image is not at its top, but in %.200q: make the archive with `tar -C DIRECTORY -cf FILE .`", below)
	}
	arch := findArchitecture(f)
	if arch == "" && !hasSystem {
		return nil, errors.New("it is no image: it has no valid manifest.json or oci-layout, and no Linux program as a root directory has")
	}
	layer, err := measure(ctx, whole())
	if err != nil {
		return nil, err
	}
	envFiles, err := readEnvFiles(f)
	if err != nil {
		return nil, err
	}
	env, _ := evaluateEnvFiles(envFiles, nil) // warnings are not cached: see open
	v := &volleyv1.ImageVariant{Platform: "linux/" + cmp.Or(arch, runtime.GOARCH), Layers: []*volleyv1.ImageLayer{layer}, Env: env}
	return &description{
		Image:  &volleyv1.Image{Digest: layer.GetDigest(), Variants: []*volleyv1.ImageVariant{v}},
		Layers: map[string]string{layer.GetDigest(): wholePath}, EnvFiles: envFiles,
	}, nil
}

// findNestedImage returns the highest directory below the top that looks like a root directory or an OCI layout, or "".
func findNestedImage(f *files) (dir string) {
	for _, name := range f.names {
		for _, mark := range []string{"/usr/bin/", "/usr/lib/", "/bin/sh/", "/bin/busybox/", "/etc/passwd/", "/oci-layout/"} {
			// Each package of Nix looks like one.
			if before, _, ok := strings.Cut(name+"/", mark); ok && !strings.HasPrefix(name, "nix/store/") && (dir == "" || len(before) < len(dir)) {
				dir = before
			}
		}
	}
	return dir
}

// findArchitecture returns the GOARCH of the shell, else of the first program in
// /bin or /usr/bin, else of the first anywhere. Empty: there is none.
func findArchitecture(f *files) string {
	inBin := slices.DeleteFunc(slices.Clone(f.names), func(name string) bool {
		return !strings.HasPrefix(strings.TrimPrefix(name, "usr/"), "bin/")
	})
	// By e_machine (elf.h of glibc 2.36), for little-endian programs; s390x is big-endian.
	machines := map[uint16]string{3: "386", 21: "ppc64le", 22 << 8: "s390x", 40: "arm", 62: "amd64", 183: "arm64", 243: "riscv64", 258: "loong64"}
	for _, name := range slices.Concat([]string{"bin/sh", "usr/bin/sh"}, inBin, f.names) {
		if head := readHead(f, name); len(head) >= 20 && string(head[:4]) == "\x7fELF" {
			if arch := machines[binary.LittleEndian.Uint16(head[18:])]; arch != "" {
				return arch
			}
		}
	}
	return ""
}
