// SPDX-License-Identifier: Apache-2.0

// Package folder gives a command its client. The command does not know who has .volley: itself, another command, or a
// server on a host.
//
//	s, err := opener.Open(ctx, folder.Needs{Create: true})
//	if err != nil { … }
//	defer s.CloseWithError(&err)
//	_, err = s.Rerun(ctx, "17", true)
//
// There is no resident server. The first command takes the folder and is its coordinator, later ones are its guests,
// and it exits when its own work is done. A [Session] therefore follows the owner, in one place for all calls:
//
//  1. A call fails as calls do when a coordinator has gone.
//  2. If the owner still answers, that error is the call's own. Otherwise the session opens the folder again, with
//     the same [Needs], and so becomes the owner or a guest of the next one. Calls that fail meanwhile wait for that.
//  3. The client repeats the call, or resumes the stream where it broke off. A call that writes has a key, and the
//     journal has a receipt for each key that was carried out, so it acts once even if the owner was killed.
//
// It is always the same directory that is opened again. If that has been moved or deleted, the call fails.
//
// A coordinator on a host is waited for as one of a cluster is, for --retry-for, unless the state has left that host.
// If flags or a context name a cluster, a session is just its client.
//
// # Tasks
//
// One process at a time runs the folder's tasks. A session that needs a worker starts one if there is none, at first
// or later. Before it closes, [Session.HandOver] leaves the tasks of other commands to the next such session, or to a
// background process that ends with them. A task inherits its niceness, CPUs and umask from the process that starts
// it, so [Session.WarnOfInheritedSettings] tells the user where those are not her own.
//
// A job of [Session.StartJob] belongs to no command: whoever has run the tasks leaves a background process for it.
// That does not stay for a held job, and [Session.UpdateJob] has it started again after a release.
// One such process holds the pools of these jobs, even while another command runs the tasks, and sees their machines end.
//
// # Blocking
//
// Open and any call may wait for an owner that is starting or stopping, and for ssh. A Session is safe for concurrent
// use, except that HandOver, the methods that end in OnClose, and Close belong to one goroutine.
package folder
