// SPDX-License-Identifier: Apache-2.0

// Package imagestore keeps the unpacked container images of a worker.
//
// An image is the directory ID/rootfs, with all layers applied. It is built
// under another name, synced and renamed, so that neither a killed worker nor a
// power cut leaves a part of one. Layers are checked against their digests
// before they are unpacked.
//
// All files belong to the worker's user, who may read them; private modes stay. Setuid
// and setgid bits, devices, pipes and extended attributes are dropped. Directories
// can be written by their owner, as they can by root in Docker. Modification
// times are kept to the second, which Python's .pyc files need. Only the worker's
// user can enter the store itself, since images have directories that anybody may write.
//
// Whoever names the layers of an image that is present gets it, without a login.
//
// Images that nobody holds are deleted, least recently used first, when the
// store is above Options.MaxBytes or a new image does not fit on the disk. Nothing
// is deleted before this process fetches an image, because tasks of the
// previous one may still run in it: the caller acquires theirs first.
//
// A Store is safe for concurrent use. One process at a time may open a directory.
package imagestore
