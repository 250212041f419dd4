// SPDX-License-Identifier: Apache-2.0

package imagespec

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// LoginSecret names the secret of a job that holds the submitter's login for
// the registry. Tasks never get it.
const LoginSecret = "VOLLEY_REGISTRY_LOGIN"

// Limits of an image, which is journaled with each job.
const (
	MaxVariants = 32
	MaxLayers   = 1000

	maxNameBytes   = 4096
	maxConfigBytes = 256 << 10
	maxLayerBytes  = 1 << 44
)

const digestPrefix = "sha256:"

// Variant returns the variant for a platform, GOOS/GOARCH, or nil.
func Variant(img *volleyv1.Image, platform string) *volleyv1.ImageVariant {
	for _, v := range img.GetVariants() {
		if v.GetPlatform() == platform {
			return v
		}
	}
	return nil
}

// Platforms lists the platforms of an image.
func Platforms(img *volleyv1.Image) []string {
	var list []string
	for _, v := range img.GetVariants() {
		list = append(list, v.GetPlatform())
	}
	return list
}

// Reference returns REPOSITORY@DIGEST, by which a container runtime pulls exactly this image; "" if no registry has it.
func Reference(img *volleyv1.Image) string {
	if img.GetRepository() == "" {
		return ""
	}
	return img.GetRepository() + "@" + img.GetDigest()
}

// ID returns NodeImage.id, the name of the unpacked files of a variant.
func ID(v *volleyv1.ImageVariant) string {
	h := sha256.New()
	for _, layer := range v.GetLayers() {
		fmt.Fprintln(h, layer.GetDigest())
	}
	return hex.EncodeToString(h.Sum(nil))
}

// FormatDigest writes a SHA-256 as registries do.
func FormatDigest(sum []byte) string { return digestPrefix + hex.EncodeToString(sum) }

// ShortDigest returns the first 12 digits of a digest, as Docker shows it. The digest need not be valid: what a
// terminal might act on is replaced.
func ShortDigest(digest string) string {
	return fmt.Sprintf("%.12s", strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, strings.TrimPrefix(digest, digestPrefix)))
}

// ParseDigest returns the SHA-256 in a digest, which also names the blob of a layer.
func ParseDigest(digest string) ([]byte, error) {
	sum, err := hex.DecodeString(strings.TrimPrefix(digest, digestPrefix))
	if err != nil || len(sum) != sha256.Size || FormatDigest(sum) != digest {
		return nil, fmt.Errorf("%.100q is not sha256: and 64 hexadecimal digits in lower case", digest)
	}
	return sum, nil
}

// Validate checks an image that somebody else has made. The error names the field.
func Validate(img *volleyv1.Image) error {
	if name := img.GetName(); name == "" || len(name) > maxNameBytes || strings.ContainsFunc(name, isControl) {
		return fmt.Errorf("name: %.100q is not the name of an image", name)
	}
	if _, err := ParseDigest(img.GetDigest()); err != nil {
		return fmt.Errorf("digest: %w", err)
	}
	if r := img.GetRepository(); r != "" && !isRepository(r) {
		return fmt.Errorf("repository: %.100q is not REGISTRY/NAME", r)
	}
	if n := len(img.GetVariants()); n == 0 || n > MaxVariants {
		return fmt.Errorf("variants: there are %d, want 1 to %d", n, MaxVariants)
	}
	for i, v := range img.GetVariants() {
		if err := validateVariant(v); err != nil {
			return fmt.Errorf("variants[%d].%w", i, err)
		}
		if slices.Index(Platforms(img), v.GetPlatform()) != i {
			return fmt.Errorf("variants[%d].platform: %s occurs twice", i, v.GetPlatform())
		}
	}
	return nil
}

const lowerAndDigits = "abcdefghijklmnopqrstuvwxyz0123456789"

func validateVariant(v *volleyv1.ImageVariant) error {
	if arch, ok := strings.CutPrefix(v.GetPlatform(), "linux/"); !ok || len(arch) > 32 || !consistsOf(arch, lowerAndDigits) {
		return fmt.Errorf("platform: %.100q is not linux/ARCHITECTURE", v.GetPlatform())
	}
	if n := len(v.GetLayers()); n == 0 || n > MaxLayers {
		return fmt.Errorf("layers: there are %d, want 1 to %d", n, MaxLayers)
	}
	for i, layer := range v.GetLayers() {
		if _, err := ParseDigest(layer.GetDigest()); err != nil {
			return fmt.Errorf("layers[%d].digest: %w", i, err)
		}
		if size := layer.GetSize(); size < 0 || size > maxLayerBytes {
			return fmt.Errorf("layers[%d].size: %d is out of range", i, size)
		}
	}
	for i, variable := range v.GetEnv() {
		if strings.IndexByte(variable, '=') < 1 {
			return fmt.Errorf("env[%d]: %.100q is not NAME=VALUE", i, variable)
		}
	}
	size := 0
	for _, s := range slices.Concat(v.GetEnv(), v.GetEntrypoint(), v.GetCmd(), v.GetVolumes(), []string{v.GetUser(), v.GetDirectory(), v.GetStopSignal()}) {
		if strings.ContainsRune(s, 0) {
			return errors.New("env, entrypoint, cmd, volumes, stop_signal, user or directory: contains a NUL character")
		}
		size += len(s) + 1
	}
	if size > maxConfigBytes {
		return fmt.Errorf("env, entrypoint and cmd: %d bytes, at most %d are allowed", size, maxConfigBytes)
	}
	return nil
}

// isRepository reports whether a repository can be put into a URL as it is.
func isRepository(repository string) bool {
	host, path, _ := strings.Cut(repository, "/")
	if len(repository) > maxNameBytes || !consistsOf(strings.ToLower(host), lowerAndDigits+".-_:[]") {
		return false
	}
	for part := range strings.SplitSeq(path, "/") {
		if !consistsOf(part, lowerAndDigits+".-_") || part[0] == '.' {
			return false
		}
	}
	return true
}

func consistsOf(s, characters string) bool { return s != "" && strings.Trim(s, characters) == "" }

func isControl(r rune) bool { return r < ' ' || r == 0x7f }
