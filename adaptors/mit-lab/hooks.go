// What the build inserts into the files of a solution. All of the student's code stays, also a changed persister, and no line moves.

package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
)

// An insertion stands after the brace that opens a block.
type insertion struct {
	brace token.Pos
	text  string
}

// hooked returns the changed and the new files, by path.
func (s *solution) hooked() (map[string]string, error) {
	files, hasCall := map[string]string{}, false
	for _, one := range slices.Compact([]*source{s.labrpc, s.saving, s.raft}) {
		for _, f := range one.files {
			var all []insertion
			for node := range ast.Preorder(f.tree) {
				switch node := node.(type) {
				case *ast.FuncDecl:
					if text := hookOf(node, one != s.raft); text != "" {
						all, hasCall = append(all, insertion{node.Body.Lbrace, text}), hasCall || node.Name.Name == "Call"
					}
				case *ast.ForStmt:
					// With real threads, a loop may spin on a variable until another goroutine changes it.
					if one == s.raft && node.Post == nil {
						all = append(all, insertion{node.Body.Lbrace, "raftureSpin();"})
					}
				}
			}
			if len(all) > 0 {
				files[f.path] = f.with(all)
			}
		}
	}
	if !hasCall {
		return nil, fmt.Errorf("%s lacks the method ClientEnd.Call of the labs (hint: restore labrpc.go)", s.labrpc.folder)
	}
	add := func(to *source, name, text string) {
		files[filepath.Join(to.folder, name)] = fmt.Sprintf("package %s\n%s\n", to.files[0].tree.Name, text)
	}
	add(s.labrpc, "rafture_call.go", "var RaftureCall func(end interface{}, method string, args, reply interface{}) bool")
	add(s.saving, "rafture_saved.go", "var RaftureSaved func(persister interface{})")
	add(s.raft, "rafture_spin.go", "import raftureRuntime \"runtime\"\nfunc raftureSpin() { raftureRuntime.SimSpin() }")
	add(s.saving, "rafture_print.go", "import raftureFmt \"fmt\"\nvar rafturePrint = raftureFmt.Println")
	return files, nil
}

// hookOf returns the statements that a function begins with, if any.
func hookOf(function *ast.FuncDecl, isOfTester bool) string {
	var receiver, owner string
	if function.Recv.NumFields() == 1 && len(function.Recv.List[0].Names) == 1 {
		if pointer, is := function.Recv.List[0].Type.(*ast.StarExpr); is {
			receiver, owner = function.Recv.List[0].Names[0].Name, fmt.Sprint(pointer.X)
		}
	}
	var parameters []string
	for _, field := range function.Type.Params.List {
		for _, name := range field.Names {
			parameters = append(parameters, name.Name)
		}
	}
	arguments, name, isProcedure := strings.Join(parameters, ", "), function.Name.Name, function.Type.Results == nil
	switch {
	case function.Body == nil:
	case owner == "ClientEnd" && name == "Call" && len(parameters) == 3:
		return fmt.Sprintf("return RaftureCall(%s, %s);", receiver, arguments)
	case owner == "Persister" && function.Name.IsExported() && (isProcedure || strings.HasPrefix(name, "Save")):
		return fmt.Sprintf("defer RaftureSaved(%s);", receiver)
	case isOfTester && function.Recv == nil && isProcedure && strings.HasPrefix(name, "Annotate"):
		// These would ask the process of MIT's tester.
		return fmt.Sprintf("rafturePrint(%s); return;", arguments)
	}
	return ""
}

// with returns the text with these insertions. A directive after each keeps the columns of compile errors right.
func (f file) with(all []insertion) string {
	slices.SortFunc(all, func(one, other insertion) int { return int(other.brace - one.brace) })
	text := f.text
	for _, one := range all {
		if at := positions.PositionFor(one.brace+1, false); at.Offset > 0 && text[at.Offset-1] == '{' {
			text = fmt.Sprintf("%s%s/*line %s*/%s", text[:at.Offset], one.text, at, text[at.Offset:])
		}
	}
	return fmt.Sprintf("/*line %s:1:1*/%s", f.path, strings.TrimPrefix(text, "\ufeff"))
}
