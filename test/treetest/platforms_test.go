// SPDX-License-Identifier: Apache-2.0

package treetest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"runtime/debug"
	"strings"
	"sync"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/volley-batch/volley/internal/testing/envtest"
)

// TestPlatforms: all packages, and their tests, fit together on every platform, without
// cgo. Types are checked from the sources: to compile what we depend on for each
// platform takes twenty times as long, and finds nothing more in code without assembly.
//
//test:system
func TestPlatforms(t *testing.T) {
	t.Parallel()
	// The machine's own is built anyway, and no file is for darwin/amd64 alone. `make cross` builds all.
	for _, p := range []string{"linux/arm64", "darwin/arm64"} {
		for _, err := range typeErrors(t, p, nil, "./...") {
			t.Errorf("%s: %v", p, err)
		}
	}
}

// TestPlatformsFindsErrors: what only one platform has cannot be used on others.
//
//test:system
func TestPlatformsFindsErrors(t *testing.T) {
	t.Parallel()
	file := root(t) + "/test/treetest/doc.go"
	errs := typeErrors(t, "darwin/arm64", map[string][]byte{file: []byte("package treetest\n\nimport \"syscall\"\n\nvar _ = syscall.Unshare\n")}, "./test/treetest")
	if len(errs) == 0 || !strings.Contains(errs[0].Error(), "syscall.Unshare") {
		t.Errorf("errors %v, want one of syscall.Unshare", errs)
	}
}

var (
	platformFiles = token.NewFileSet()
	// parsedDependencies has an *ast.File for each name. Most files are the same on all platforms.
	parsedDependencies sync.Map
)

// parseDependency returns the declarations of a file that we depend on, without the bodies of its functions
// and the elements of its tables.
func parseDependency(name string, src []byte) (*ast.File, error) {
	if f, ok := parsedDependencies.Load(name); ok {
		return f.(*ast.File), nil
	}
	f, err := parser.ParseFile(platformFiles, name, src, parser.SkipObjectResolution)
	if err != nil {
		return f, err
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			n.Body = nil
		case *ast.CompositeLit:
			n.Elts = nil
		}
		return true
	})
	parsedDependencies.Store(name, f)
	return f, nil
}

// typeErrors are those of our packages on a platform.
func typeErrors(t *testing.T, target string, overlay map[string][]byte, patterns ...string) (errs []packages.Error) {
	t.Helper()
	// Nearly all that is allocated stays in use, so collecting it often is wasted.
	debug.SetGCPercent(400)
	goos, goarch, _ := strings.Cut(target, "/")
	dir := root(t)
	all, err := packages.Load(&packages.Config{
		Dir: dir, Fset: platformFiles, Tests: true, Overlay: overlay,
		Env:  append(envtest.ShellEnviron(), "CGO_ENABLED=0", "GOOS="+goos, "GOARCH="+goarch),
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedCompiledGoFiles | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesSizes,
		ParseFile: func(set *token.FileSet, name string, src []byte) (*ast.File, error) {
			if strings.HasPrefix(name, dir) {
				return parser.ParseFile(set, name, src, parser.SkipObjectResolution)
			}
			return parseDependency(name, src)
		},
	}, patterns...)
	if err != nil {
		t.Fatal(err)
	}
	if len(all) == 0 {
		t.Fatal("there are no packages")
	}
	for _, p := range all {
		if !strings.HasSuffix(p.PkgPath, ".test") { // the main function of tests is made up
			errs = append(errs, p.Errors...)
		}
	}
	return errs
}
