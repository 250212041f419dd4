// SPDX-License-Identifier: Apache-2.0

// Package imagetest builds container images for tests, and serves them from a
// registry on the loopback interface.
//
//	registry := imagetest.NewRegistry(t)
//	name := registry.Push("team/app:1", imagetest.Image{Layers: []imagetest.Layer{
//		imagetest.Programs(t, "sh", "cat"),
//		imagetest.Tar(imagetest.File("etc/greeting", "hello")).Gzip(),
//	}})
//
// A Registry counts what it gives, can ask for a login, and has faults. It is
// safe for concurrent use. DockerSave and OCILayout give the files of an image,
// which Tar and WriteDir turn into an archive or a directory.
package imagetest
