// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"encoding/hex"
	"fmt"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// bundlePath names a made-up package with the declarations of all others. Export data holds one package with all types
// that it uses, so a file for each package would take nine times the room.
const bundlePath = "bundle"

// toBundle gives each exported object a name that also has the import path of its package.
func toBundle(all []*types.Package) *types.Package {
	bundle := types.NewPackage(bundlePath, bundlePath)
	for _, p := range all {
		for _, name := range p.Scope().Names() {
			if token.IsExported(name) {
				bundle.Scope().Insert(copyObject(p.Scope().Lookup(name), bundle, fmt.Sprintf("X%x_%s", p.Path(), name)))
			}
		}
	}
	return bundle
}

// fromBundle undoes toBundle. imports are the packages that were made when the bundle was read.
func fromBundle(bundle *types.Package, imports map[string]*types.Package) ([]*types.Package, error) {
	found := map[string]*types.Package{}
	for _, longName := range bundle.Scope().Names() {
		encoded, name, _ := strings.Cut(strings.TrimPrefix(longName, "X"), "_")
		decoded, err := hex.DecodeString(encoded)
		if err != nil {
			return nil, err
		}
		path := string(decoded)
		if imports[path] == nil { // nothing uses a type of it
			imports[path] = types.NewPackage(path, path[strings.LastIndex(path, "/")+1:])
		}
		p := imports[path]
		p.Scope().Insert(copyObject(bundle.Scope().Lookup(longName), p, name)) // a type is there already, and stays
		found[path] = p
	}
	return slices.Collect(maps.Values(found)), nil
}

// copyObject makes a variable of a type's name, which takes its declaration along.
func copyObject(o types.Object, to *types.Package, name string) types.Object {
	switch o := o.(type) {
	case *types.Const:
		return types.NewConst(token.NoPos, to, name, o.Type(), o.Val())
	case *types.Func:
		return types.NewFunc(token.NoPos, to, name, o.Signature())
	default:
		return types.NewVar(token.NoPos, to, name, o.Type())
	}
}
