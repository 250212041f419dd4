// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/worker/runner"
)

// accounts is the content of an /etc/passwd or /etc/group.
type accounts string

// The fields of their lines, as in passwd(5). A group has the first two.
const (
	nameField = 0
	idField   = 2
	gidField  = 3
	homeField = 5
)

// find returns the seven fields of the first line in which a field has the value; nil: there is none.
func (a accounts) find(field int, value string) []string {
	for line := range strings.Lines(string(a)) {
		fields := make([]string, 7)
		if copy(fields, strings.Split(strings.TrimSpace(line), ":")) > idField && fields[field] == value {
			return fields
		}
	}
	return nil
}

// id returns the id that a name or number stands for.
func (a accounts) id(name string) (uint32, bool) {
	if id, ok := parseID(name); ok {
		return id, true
	}
	if fields := a.find(nameField, name); fields != nil {
		return parseID(fields[idField])
	}
	return 0, name == "root" // also in an image without accounts
}

// user returns the fields of the user with that name or number; nil: there is none.
func (a accounts) user(name string) []string {
	if fields := a.find(nameField, name); fields != nil {
		return fields
	}
	if id, ok := a.id(name); ok {
		return a.find(idField, formatID(id))
	}
	return nil
}

// with appends a line unless the id is listed.
func (a accounts) with(id uint32, line string) []byte {
	if a.find(idField, formatID(id)) != nil {
		return []byte(a)
	}
	if a != "" && !strings.HasSuffix(string(a), "\n") {
		a += "\n"
	}
	return []byte(string(a) + line + "\n")
}

func parseID(s string) (uint32, bool) {
	id, err := strconv.ParseUint(s, 10, 32)
	return uint32(id), err == nil && id < math.MaxUint32 // the largest means "no id" to the kernel
}

func formatID(id uint32) string { return strconv.FormatUint(uint64(id), 10) }

// imageUser is whom a task in an image sees itself as.
type imageUser struct {
	UID, GID   uint32
	Name, Home string
}

// findImageUser resolves runner.Container.User with the image's accounts. outside is the user of the slot.
func findImageUser(c *runner.Container, outside identity, passwd, groups accounts) (imageUser, error) {
	u := imageUser{UID: outside.uid, GID: outside.gid, Name: taskName, Home: tmpDir}
	name, group, hasGroup := strings.Cut(c.User, ":")
	if owner, ok := strings.CutPrefix(cmp.Or(name, "~root"), "~"); ok {
		if entry := passwd.user(formatID(u.UID)); entry != nil {
			u.Name = entry[nameField]
		} else if u.UID == 0 {
			u.Name = "root"
		}
		// Images keep packages, models and settings there. But many programs fail if they cannot write in HOME.
		if entry := passwd.user(owner); entry != nil && !c.ReadOnly {
			u.Home = entry[homeField]
		}
		return u, nil
	}
	var ok bool
	if u.UID, ok = passwd.id(name); !ok {
		return u, fmt.Errorf("user %q is not in /etc/passwd in the image: name another, or a number", name)
	}
	u.GID = 0 // as Docker has it for a user without an entry
	if entry := passwd.user(name); entry != nil {
		u.Name, u.Home = entry[nameField], entry[homeField]
		u.GID, _ = parseID(entry[gidField])
	} else if u.UID == 0 {
		u.Name = "root"
	}
	if hasGroup {
		if u.GID, ok = groups.id(group); !ok {
			return u, fmt.Errorf("group %q is not in /etc/group in the image: name another, or a number", group)
		}
	}
	return u, nil
}
