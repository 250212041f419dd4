// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MaxMounts bounds the mounts of a job, which a slot makes one by one.
const MaxMounts = 64

// imageUserRE matches UID, UID:GID and a name. Ids of nine digits fit into 31 bits.
var imageUserRE = regexp.MustCompile(`^([0-9]{1,9}(:[0-9]{1,9})?|[A-Za-z_][A-Za-z0-9_.-]{0,63})$`)

// IsImageUser reports whether text has the form of Container.user.
func IsImageUser(text string) bool { return imageUserRE.MatchString(text) }

// CheckContainer validates all of a container but its image. The error begins with the name of a field.
func CheckContainer(c *volleyv1.Container) error {
	words := c.GetEntrypoint()
	switch {
	case len(words) > 0 && words[0] == "":
		return errors.New("entrypoint[0] is empty: it names the program")
	case slices.ContainsFunc(words, func(w string) bool { return strings.Contains(w, "\x00") }):
		return errors.New("entrypoint has a NUL byte, which cannot be passed to a program")
	case c.GetUser() != "" && !IsImageUser(c.GetUser()):
		return fmt.Errorf("user %.60q must be a name, UID or UID:GID", c.GetUser())
	case c.GetDirectory() != "" && !isCleanAbsolute(c.GetDirectory()):
		return fmt.Errorf("directory %.200q %s", c.GetDirectory(), wantCleanAbsolute)
	case c.GetSharedMemoryBytes() < 0:
		return fmt.Errorf("shared_memory_bytes %d must not be negative", c.GetSharedMemoryBytes())
	case len(c.GetShownPaths()) > MaxMounts || slices.ContainsFunc(c.GetShownPaths(), func(p string) bool { return !isCleanAbsolute(p) }):
		return fmt.Errorf("shown_paths may have %d entries, and each %s", MaxMounts, wantCleanAbsolute)
	case len(c.GetMounts()) > MaxMounts:
		return fmt.Errorf("mounts has %d entries, at most %d are allowed", len(c.GetMounts()), MaxMounts)
	}
	for i, m := range c.GetMounts() {
		if err := checkMount(m, c.GetMounts()[:i]); err != nil {
			return fmt.Errorf("mounts[%d]: %w", i, err)
		}
	}
	return nil
}

func checkMount(m *volleyv1.Mount, earlier []*volleyv1.Mount) error {
	switch {
	case m.GetSource() != "" && !isCleanAbsolute(m.GetSource()):
		return fmt.Errorf("the source %.200q %s", m.GetSource(), wantCleanAbsolute)
	case !isCleanAbsolute(m.GetTarget()):
		return fmt.Errorf("the target %.200q %s", m.GetTarget(), wantCleanAbsolute)
	case m.GetTarget() == "/":
		return errors.New("the target / would hide the whole image")
	case m.GetSizeBytes() < 0:
		return fmt.Errorf("the size %d is negative", m.GetSizeBytes())
	case m.GetSizeBytes() > 0 && m.GetSource() != "":
		return errors.New("a size is for a directory in memory, which has no source")
	}
	for _, e := range earlier {
		if strings.HasPrefix(e.GetTarget()+"/", m.GetTarget()+"/") {
			return fmt.Errorf("the target %.200q would hide the earlier mount at %.200q", m.GetTarget(), e.GetTarget())
		}
	}
	return nil
}

const wantCleanAbsolute = "must be an absolute path without . or .. and without a slash at the end"

// isCleanAbsolute lets paths be compared as text: /data/../etc is not below /data.
func isCleanAbsolute(p string) bool {
	return path.IsAbs(p) && path.Clean(p) == p && !strings.Contains(p, "\x00")
}
