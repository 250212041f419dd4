// SPDX-License-Identifier: Apache-2.0

package console

// A Server serves the console.
type Server struct{}

func (s *Server) handlePage(pattern string, read pageFunc)    {}
func (s *Server) handleAction(pattern string, act actionFunc) {}
func (s *Server) handleFile(pattern string, write fileFunc)   {}
