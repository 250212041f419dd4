// SPDX-License-Identifier: Apache-2.0

package imagetest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
)

// Image is an image for one platform.
type Image struct {
	// Platform is OS/ARCHITECTURE[/VARIANT]. Empty: Linux on this architecture.
	// "unknown/unknown" is what attestations have.
	Platform string
	Layers   []Layer
	// Env is NAME=VALUE. nil: a PATH.
	Env             []string
	Entrypoint, Cmd []string
	User, Directory string
}

type object = map[string]any

const (
	manifestType = "application/vnd.oci.image.manifest.v1+json"
	indexType    = "application/vnd.oci.image.index.v1+json"
)

// blob is a layer, configuration, manifest or index.
type blob struct {
	mediaType string
	data      Layer
}

func (b blob) descriptor() object {
	return object{"mediaType": b.mediaType, "digest": b.data.Digest(), "size": len(b.data)}
}

func (img Image) platform() object {
	parts := strings.Split(cmp.Or(img.Platform, "linux/"+runtime.GOARCH)+"/", "/")
	return object{"os": parts[0], "architecture": parts[1], "variant": parts[2]}
}

// blobs returns the layers, the configuration and the manifest, in this order.
func (img Image) blobs() []blob {
	var blobs []blob
	var diffIDs []string
	var layers []object
	for _, l := range img.Layers {
		plain, ending := l.plain()
		b := blob{"application/vnd.oci.image.layer.v1.tar" + ending, l}
		blobs, diffIDs, layers = append(blobs, b), append(diffIDs, plain.Digest()), append(layers, b.descriptor())
	}
	if img.Env == nil {
		img.Env = []string{"PATH=/usr/local/bin:/usr/bin:/bin"}
	}
	fields := img.platform()
	fields["rootfs"] = object{"type": "layers", "diff_ids": diffIDs}
	fields["config"] = object{"Env": img.Env, "Entrypoint": img.Entrypoint, "Cmd": img.Cmd, "User": img.User, "WorkingDir": img.Directory}
	config := blob{"application/vnd.oci.image.config.v1+json", must(json.Marshal(fields))}
	manifest := object{"schemaVersion": 2, "mediaType": manifestType, "config": config.descriptor(), "layers": layers}
	return append(blobs, config, blob{manifestType, must(json.Marshal(manifest))})
}

// allBlobs returns the blobs of the images. The last is the manifest of one image, or the index of several.
func allBlobs(images []Image) []blob {
	var blobs []blob
	var manifests []object
	for _, img := range images {
		blobs = append(blobs, img.blobs()...)
		d := blobs[len(blobs)-1].descriptor()
		d["platform"] = img.platform()
		manifests = append(manifests, d)
	}
	if len(images) == 1 {
		return blobs
	}
	return append(blobs, blob{indexType, must(json.Marshal(object{"schemaVersion": 2, "mediaType": indexType, "manifests": manifests}))})
}

// Tagged is an image in a file, with a variant for each platform.
type Tagged struct {
	Tag    string
	Images []Image
}

// Tag gives a name to the variants of an image.
func Tag(tag string, images ...Image) Tagged { return Tagged{tag, images} }

// OCILayout returns the files of an OCI image layout.
func OCILayout(images ...Tagged) []Entry {
	entries := []Entry{File("oci-layout", `{"imageLayoutVersion":"1.0.0"}`)}
	var manifests []object
	for _, t := range images {
		blobs := allBlobs(t.Images)
		for _, b := range blobs {
			entries = append(entries, File("blobs/"+strings.Replace(b.data.Digest(), ":", "/", 1), string(b.data)))
		}
		d := blobs[len(blobs)-1].descriptor()
		d["annotations"] = object{"org.opencontainers.image.ref.name": t.Tag}
		manifests = append(manifests, d)
	}
	return append(entries, File("index.json", string(must(json.Marshal(object{"schemaVersion": 2, "manifests": manifests})))))
}

// DockerSave returns the files that `docker save` wrote before Docker 25: a
// layer that occurs again is a symbolic link.
func DockerSave(images ...Tagged) []Entry {
	var entries []Entry
	var manifest []object
	written := map[string]string{}
	for _, t := range images {
		for _, img := range t.Images {
			var names []string
			for _, l := range img.Layers {
				name := fmt.Sprintf("%064x/layer.tar", len(entries))
				if first, ok := written[l.Digest()]; ok {
					entries = append(entries, Symlink(name, "../"+first))
				} else {
					entries, written[l.Digest()] = append(entries, File(name, string(l))), name
				}
				names = append(names, name)
			}
			config := img.blobs()[len(img.Layers)].data
			name := strings.TrimPrefix(config.Digest(), "sha256:") + ".json"
			entries = append(entries, File(name, string(config)))
			manifest = append(manifest, object{"Config": name, "RepoTags": strings.Fields(t.Tag), "Layers": names})
		}
	}
	return append(entries, File("manifest.json", string(must(json.Marshal(manifest)))))
}
