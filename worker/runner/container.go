// SPDX-License-Identifier: Apache-2.0

package runner

// Container describes the files that a task sees in place of the node's. It is not changed once a Spec has it.
type Container struct {
	// Key is equal for containers whose other fields are, and differs between jobs. A slot keeps its
	// mounts for the next task with the same key.
	Key string
	// Root is the directory with the unpacked image. Its files belong to the worker's user, and never change.
	Root string
	// User is whom the task sees itself as: a name from the image's /etc/passwd, UID or UID:GID. Empty: the
	// user of its slot, with the home of root; "~" and a user: with the home of that one, if the image has it.
	User string
	// Mounts are made from the shortest target to the longest, so that none hides another below it.
	Mounts []Mount
	// DockerVolumes: a mount on disk without a source begins with the image's files, mount points are made in
	// directories of the node too, and the worker's directories give way to Mounts. It needs Directory.
	DockerVolumes bool
	// SharedMemoryBytes is the size of /dev/shm. 0: as without an image.
	SharedMemoryBytes int64
	// ReadOnly keeps the task from changing the files of the image.
	ReadOnly bool
	// Directory is where the process starts, in the image. Empty: in Spec.Dir.
	Directory string
	// GPUs are the UUIDs of the devices that are added by CDI.
	GPUs []string
}

// Mount shows a path of the node in a container.
type Mount struct {
	// Source is a file or directory of the node. Empty: a directory that is empty for each task. In a
	// sandbox it has no symbolic links in it, so that no task can redirect a path that was checked.
	Source string
	// Target is absolute, in the container. It is created if the image lacks it.
	Target   string
	ReadOnly bool
	// SizeBytes puts a directory without a source in memory, and bounds it. 0: it is on the worker's disk.
	SizeBytes int64
}
