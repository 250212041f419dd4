// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// portableDir, in binDir, holds the program for tasks in images if it is linked dynamically.
const portableDir = "portable"

// installPortable returns a directory from which tasks in any image can run the program that is installed in
// dir. A build with cgo needs the C library of the node, which an image may lack or have in an older version:
// so it gets copies of the libraries and the loader that this process uses, and a script that starts it with
// them. maps is the content of /proc/self/maps.
func installPortable(dir, maps string) (string, error) {
	program := filepath.Join(dir, remoteShellName)
	loader, libraries, err := librariesOf(program, maps)
	if err != nil || loader == "" {
		return dir, err
	}
	portable := filepath.Join(dir, portableDir)
	lib := filepath.Join(portable, "lib")
	if err := os.MkdirAll(lib, 0o755); err != nil {
		return "", err
	}
	libraries[filepath.Base(loader)] = loader
	for name, from := range libraries {
		content, err := os.ReadFile(from)
		if err == nil {
			err = writeProgram(filepath.Join(lib, name), content)
		}
		if err != nil {
			return "", err
		}
	}
	quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
	// Its paths are relative to itself: see movedToolsDir.
	script := fmt.Sprintf("#!/bin/sh\nexec %[1]s/lib/%[2]s --library-path %[1]s/lib %[1]s/../%[3]s \"$@\"\n", `"${0%/*}"`, quote(filepath.Base(loader)), remoteShellName)
	return portable, errors.Join(
		writeProgram(filepath.Join(portable, remoteShellName), []byte(script)), installMPIAgent(portable),
		os.Chmod(portable, 0o755), os.Chmod(lib, 0o755)) // whatever the umask
}

// writeProgram replaces a file that adopted tasks may be running.
func writeProgram(path string, content []byte) error {
	return errors.Join(atomicfile.WriteNoSync(path, content, 0o755), os.Chmod(path, 0o755))
}

// librariesOf returns the loader of a program, empty if it needs none, and the paths of the libraries that
// it imports, by name. It finds them in the directories of those in maps.
func librariesOf(program, maps string) (loader string, libraries map[string]string, err error) {
	f, err := elf.Open(program)
	if _, ok := errors.AsType[*elf.FormatError](err); ok {
		return "", nil, nil // a script
	}
	if err != nil {
		return "", nil, err
	}
	defer f.Close() //nolint:errcheck // only read
	i := slices.IndexFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP })
	if i < 0 {
		return "", nil, nil
	}
	interp, err := io.ReadAll(f.Progs[i].Open())
	if err != nil {
		return "", nil, err
	}
	names, err := f.ImportedLibraries()
	if err != nil {
		return "", nil, err
	}
	libraries = map[string]string{}
	for line := range strings.Lines(maps) {
		at := strings.IndexByte(line, '/')
		if at < 0 || !strings.Contains(line, ".so") {
			continue
		}
		// The file may have another name than the library: libc-2.31.so.
		dir := filepath.Dir(strings.TrimSpace(line[at:]))
		for _, name := range names {
			if _, err := os.Stat(filepath.Join(dir, name)); libraries[name] == "" && !errors.Is(err, fs.ErrNotExist) {
				libraries[name] = filepath.Join(dir, name)
			}
		}
	}
	return strings.TrimRight(string(interp), "\x00"), libraries, nil
}
