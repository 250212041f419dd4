// SPDX-License-Identifier: Apache-2.0

package buildtest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const (
	// hashPackage is where every use of SHA-256 ends, also that of a library.
	hashPackage = "crypto/internal/fips140/sha256"
	// hashStatement is in the method Write of that package, where nn is the number of bytes.
	hashStatement = "d.len += uint64(nn)"
)

// BuildPrintingHashSizes is [Build] for a program that says how much it hashes: for each piece of data that it gives
// to SHA-256, it prints the number of bytes as a line of its standard error.
//
// An [Overlay] would compile all that imports SHA-256 again, which is nearly everything. So only that package is compiled,
// and linked with the usual archives of all others. The linker refuses it if its exported declarations differ.
func BuildPrintingHashSizes(ctx context.Context, path, pkg string) error {
	dir, err := os.MkdirTemp("", "volley-link-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	patched, err := compilePrintingHash(ctx, dir)
	if err != nil {
		return err
	}
	list, err := run(ctx, "0", "list", "-export", "-deps", "-f", "{{if .Export}}{{.ImportPath}}={{.Export}}{{end}}", module+pkg)
	if err != nil {
		return err
	}
	archives := map[string]string{}
	for line := range strings.Lines(list) {
		name, archive, _ := strings.Cut(strings.TrimSpace(line), "=")
		archives[name] = archive
	}
	archives[hashPackage] = patched
	var config strings.Builder
	for name, archive := range archives {
		fmt.Fprintf(&config, "packagefile %s=%s\n", name, archive)
	}
	configFile := filepath.Join(dir, "importcfg")
	if err := os.WriteFile(configFile, []byte(config.String()), 0o600); err != nil {
		return err
	}
	if _, err := run(ctx, "0", "tool", "link", "-s", "-w", "-importcfg", configFile, "-o", path, archives[module+pkg]); err != nil {
		return err
	}
	if !resultIsCached() {
		return nil
	}
	return read(ctx, "0", module+pkg)
}

// compilePrintingHash returns the archive of a hashPackage that prints. It keeps its files in dir.
func compilePrintingHash(ctx context.Context, dir string) (string, error) {
	root, err := run(ctx, "0", "env", "GOROOT")
	if err != nil {
		return "", err
	}
	root = strings.TrimSpace(root)
	file := filepath.Join(root, "src", hashPackage, "sha256.go")
	source, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	if strings.Count(string(source), hashStatement) != 1 {
		return "", fmt.Errorf("%s no longer has %q once: adapt hashStatement to this version of Go", file, hashStatement)
	}
	// On the same line, since the positions of declarations are exported too.
	overlay, err := Overlay(dir, map[string]string{file: strings.Replace(string(source), hashStatement, hashStatement+"; println(nn)", 1)})
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(root, "bin", "go"), "list", "-export", overlay, "-f", "{{.Export}}", hashPackage)
	cmd.Dir = dir
	// A downloaded toolchain lies in the module cache, whose files no overlay may replace.
	archive, err := runGo(cmd, "CGO_ENABLED=0", "GOTOOLCHAIN=local", "GOMODCACHE="+filepath.Join(dir, "modules"))
	return strings.TrimSpace(archive), err
}
