// SPDX-License-Identifier: Apache-2.0

// Package notifykind has the words after `on`, with which jobs and receivers choose their notifications.
package notifykind
