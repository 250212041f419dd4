// SPDX-License-Identifier: Apache-2.0

// Package notifykind has the words after `on`, with which jobs and receivers choose their notifications.
//
// It is pure. The state calls [Cover] and [OrDefault] while it replays a journal, so what a released word
// stands for must never change.
package notifykind
