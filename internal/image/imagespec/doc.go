// SPDX-License-Identifier: Apache-2.0

// Package imagespec checks and reads the volleyv1.Image of a job. It is apart
// from package image so that the coordinator's state and the client link no
// client for registries. All functions are pure.
package imagespec
