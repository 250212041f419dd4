// SPDX-License-Identifier: Apache-2.0

package wheeltest

import (
	"archive/zip"
	"bytes"
	"fmt"
	"maps"
	"slices"
)

// Files returns the files of a package by their paths in site-packages, after prefix.
func Files(prefix, name, version string, requires ...string) map[string]string {
	info := prefix + name + "-" + version + ".dist-info/"
	files := map[string]string{
		prefix + name + ".py":     fmt.Sprintf("VERSION = %q\ndef main():\n    print(VERSION)\n", version),
		info + "METADATA":         fmt.Sprintf("Metadata-Version: 2.1\nName: %s\nVersion: %s\n", name, version),
		info + "WHEEL":            "Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
		info + "entry_points.txt": fmt.Sprintf("[console_scripts]\n%s = %[1]s:main\n", name),
	}
	for _, requirement := range requires {
		files[info+"METADATA"] += "Requires-Dist: " + requirement + "\n"
	}
	return withRecord(files, prefix, info)
}

// withRecord lists the files in the folder info.
func withRecord(files map[string]string, prefix, info string) map[string]string {
	delete(files, info+"RECORD")
	var record bytes.Buffer
	record.WriteString(info[len(prefix):] + "RECORD,,\n")
	for _, path := range slices.Sorted(maps.Keys(files)) {
		fmt.Fprintf(&record, "%s,,%d\n", path[len(prefix):], len(files[path]))
	}
	files[info+"RECORD"] = record.String()
	return files
}

// Wheel returns the name and the content of a package's wheel.
func Wheel(name, version string, requires ...string) (file, content string) {
	return WheelWith(nil, name, version, requires...)
}

// WheelWith is Wheel with further files.
func WheelWith(more map[string]string, name, version string, requires ...string) (file, content string) {
	files := Files("", name, version, requires...)
	maps.Copy(files, more)
	var buffer bytes.Buffer
	archive := zip.NewWriter(&buffer)
	for path, text := range withRecord(files, "", name+"-"+version+".dist-info/") {
		w, _ := archive.Create(path) // a buffer takes everything
		fmt.Fprint(w, text)
	}
	_ = archive.Close() // as above
	return name + "-" + version + "-py3-none-any.whl", buffer.String()
}
