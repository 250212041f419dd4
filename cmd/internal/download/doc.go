// SPDX-License-Identifier: Apache-2.0

// Package download copies the outputs of a job from the coordinator to folders or to S3.
//
// Each file is written whole or not at all, and one that already has the right content is left alone. So a
// download that was interrupted continues when it is repeated.
package download
