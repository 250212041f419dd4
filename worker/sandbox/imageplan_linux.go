// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/worker/runner"
)

// imagePlan is what follows from a runner.Container for the user of one slot. It needs no privileges, and
// is not changed once made. Exported fields are sent to a helper.
type imagePlan struct {
	Container runner.Container
	User      imageUser
	// Files replace those of the image.
	Files []addedFile
	// DriverMounts are the libraries, programs and device nodes of the GPUs.
	DriverMounts []runner.Mount
	// defaults are variables that a task gets unless it has them.
	defaults []string
}

// addedFile is a regular file, or a symbolic link if Link is set.
type addedFile struct {
	Path string
	Data []byte
	Link string
}

func newImagePlan(c *runner.Container, site *imageSite, cdiDirs []string) (*imagePlan, error) {
	outside := site.id
	if err := validateContainer(c); err != nil {
		return nil, err
	}
	image, err := openTree(c.Root)
	if err != nil {
		return nil, fmt.Errorf("the files of the image: %w", err)
	}
	defer image.close()
	passwd, err := image.readFile("/etc/passwd")
	if err != nil {
		return nil, err
	}
	groups, err := image.readFile("/etc/group")
	if err != nil {
		return nil, err
	}
	u, err := findImageUser(c, outside, accounts(passwd), accounts(groups))
	if err != nil {
		return nil, err
	}
	if !filepath.IsAbs(u.Home) || !image.isDir(u.Home) {
		u.Home = tmpDir
	}
	if a := site.tenant.account; a != nil && u.UID == a.UID {
		u.Name = a.Name
		u.Home = cmp.Or(site.homeOfAccount(), u.Home)
		// First, since the image may have another user of that id.
		passwd = fmt.Appendf(nil, "%s:x:%d:%d::%s:/bin/sh\n%s", u.Name, u.UID, u.GID, u.Home, passwd)
	}
	p := &imagePlan{Container: *c, User: u, defaults: []string{"TMPDIR=" + tmpDir, "HOME=" + u.Home, "USER=" + u.Name, "LOGNAME=" + u.Name}}
	p.Files = []addedFile{
		{Path: "/etc/passwd", Data: accounts(passwd).with(u.UID, fmt.Sprintf("%s:x:%d:%d::%s:/bin/sh", u.Name, u.UID, u.GID, u.Home))},
		{Path: "/etc/group", Data: accounts(groups).with(u.GID, fmt.Sprintf("%s:x:%d:", u.Name, u.GID))},
	}
	if u.UID == 0 && outside.uid != 0 {
		p.allowForOneID(image)
	}
	if len(c.GPUs) > 0 {
		if err := p.addGPUs(image, cdiDirs); err != nil {
			return nil, fmt.Errorf("GPUs in the image: %w", err)
		}
	}
	return p, nil
}

func (p *imagePlan) addGPUs(image tree, cdiDirs []string) error {
	edits, err := findGPUEdits(cdiDirs, p.Container.GPUs)
	if err != nil {
		return err
	}
	driver, err := newGPUDriver(edits)
	if err != nil {
		return err
	}
	files, err := driver.files(image)
	p.Files, p.DriverMounts, p.defaults = append(p.Files, files...), driver.mounts, append(p.defaults, driver.env...)
	return err
}

// allowForOneID configures programs that, as root, would use ids that the user namespace does not have.
func (p *imagePlan) allowForOneID(image tree) {
	// GNU tar gives files their recorded owners (tar 1.34, "--same-owner").
	p.defaults = append(p.defaults, "TAR_OPTIONS=--no-same-owner")
	// apt downloads as the user _apt (apt 2.6, doc/examples/configure-index, "APT::Sandbox").
	if dir := "/etc/apt/apt.conf.d"; image.isDir(dir) {
		p.Files = append(p.Files, addedFile{Path: dir + "/99volley", Data: []byte("APT::Sandbox::User \"root\";\n")})
	}
}

// completeEnv appends to env the variables that it lacks.
func (p *imagePlan) completeEnv(env []string) []string {
	for _, item := range p.defaults {
		name := item[:strings.IndexByte(item, '=')+1]
		if !slices.ContainsFunc(env, func(have string) bool { return strings.HasPrefix(have, name) }) {
			env = append(env, item)
		}
	}
	return env
}

func validateContainer(c *runner.Container) error {
	switch {
	case c.Key == "" || !filepath.IsAbs(c.Root):
		return fmt.Errorf("the container has no key, or the directory of its image, %q, is not absolute", c.Root)
	case (c.Directory != "" || c.DockerVolumes) && !filepath.IsAbs(c.Directory):
		return fmt.Errorf("working directory %q in the image is not absolute", c.Directory)
	case c.SharedMemoryBytes < 0:
		return fmt.Errorf("the size of %s, %d bytes, is negative", shmDir, c.SharedMemoryBytes)
	}
	for _, m := range c.Mounts {
		switch {
		case !filepath.IsAbs(m.Target), m.Source != "" && !filepath.IsAbs(m.Source):
			return fmt.Errorf("mount of %q at %q: both paths must be absolute", m.Source, m.Target)
		case m.SizeBytes < 0:
			return fmt.Errorf("mount at %s: its size, %d bytes, is negative", m.Target, m.SizeBytes)
		}
	}
	return nil
}
