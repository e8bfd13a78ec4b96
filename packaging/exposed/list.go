package main

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

// walker visits the types that are reachable from exported names.
type walker struct {
	public  []*types.Package
	visited map[*types.Named]bool
	lines   []string
}

// list describes the internal types exposed by the public packages. It returns sorted lines, each stating one fact
// such as a field or a method.
func list(public []*types.Package) []string {
	w := walker{public: public, visited: map[*types.Named]bool{}}
	for _, pkg := range public {
		for _, name := range pkg.Scope().Names() {
			if object := pkg.Scope().Lookup(name); object.Exported() {
				w.format(object.Type())
			}
		}
	}
	slices.Sort(w.lines)
	return slices.Compact(w.lines)
}

// format returns the text of t without aliases and parameter names, and visits each named type in t.
func (w *walker) format(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		w.visit(t.Origin())
		if t.TypeArgs().Len() == 0 {
			return qualifiedName(t)
		}
		var args []string
		for arg := range t.TypeArgs().Types() {
			args = append(args, w.format(arg))
		}
		return qualifiedName(t) + "[" + strings.Join(args, ", ") + "]"
	case *types.Pointer:
		return "*" + w.format(t.Elem())
	case *types.Slice:
		return "[]" + w.format(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), w.format(t.Elem()))
	case *types.Map:
		return "map[" + w.format(t.Key()) + "]" + w.format(t.Elem())
	case *types.Chan:
		keywords := map[types.ChanDir]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}
		return keywords[t.Dir()] + w.format(t.Elem())
	case *types.Signature:
		params := w.formatTuple(t.Params())
		if t.Variadic() {
			params += "..."
		}
		return "func(" + params + ") (" + w.formatTuple(t.Results()) + ")"
	case *types.Struct:
		return "struct{" + strings.Join(w.fields(t), "; ") + "}"
	case *types.Interface:
		return "interface{" + strings.Join(w.methods(t), "; ") + "}"
	default:
		return t.String()
	}
}

func (w *walker) formatTuple(tuple *types.Tuple) string {
	var texts []string
	for v := range tuple.Variables() {
		texts = append(texts, w.format(v.Type()))
	}
	return strings.Join(texts, ", ")
}

// visit walks the exported fields and methods of t, and records them if t is declared in an internal package. It skips
// types of other modules.
func (w *walker) visit(t *types.Named) {
	pkg := t.Obj().Pkg()
	if pkg == nil || w.visited[t] {
		return
	}
	w.visited[t] = true
	internal := isInternal(pkg.Path())
	if !internal && !slices.Contains(w.public, pkg) {
		return
	}
	record := func(kind string, facts ...string) {
		if !internal {
			return
		}
		for _, fact := range facts {
			w.lines = append(w.lines, qualifiedName(t)+": "+kind+" "+fact)
		}
	}
	// The API check fails when an existing output line changes or disappears.
	//   - A struct gets one line per field, so adding a field passes the check.
	//   - An interface gets a single line, so adding a method fails the check. A new method breaks implementations.
	if s, ok := t.Underlying().(*types.Struct); ok {
		record("field", w.fields(s)...)
	} else {
		record("is", w.format(t.Underlying()))
	}
	if types.Comparable(t) {
		record("is", "comparable")
	}
	record("method", w.methods(t)...)
	record("pointer method", w.methods(types.NewPointer(t))...)
}

// methods returns the name and signature of each exported method in the method set of t.
func (w *walker) methods(t types.Type) (texts []string) {
	for method := range types.NewMethodSet(t).Methods() {
		if method.Obj().Exported() {
			texts = append(texts, method.Obj().Name()+" "+w.format(method.Type()))
		}
	}
	return texts
}

// fields returns the name and type of each exported field of s, including the promoted fields.
func (w *walker) fields(s *types.Struct) (texts []string) {
	structs := []*types.Struct{s}
	for i := 0; i < len(structs); i++ {
		for field := range structs[i].Fields() {
			// Skip a field that is shadowed or ambiguous. Looking up its name then yields a different object or nil.
			selected, _, _ := types.LookupFieldOrMethod(s, true, field.Pkg(), field.Name())
			if field.Exported() && selected == field {
				texts = append(texts, field.Name()+" "+w.format(field.Type()))
			}
			if inner := embeddedStruct(field); inner != nil && !slices.Contains(structs, inner) {
				structs = append(structs, inner)
			}
		}
	}
	return texts
}

// embeddedStruct returns the struct that the field embeds, or nil.
func embeddedStruct(field *types.Var) *types.Struct {
	if !field.Embedded() {
		return nil
	}
	t := field.Type()
	if pointer, ok := types.Unalias(t).(*types.Pointer); ok {
		t = pointer.Elem()
	}
	s, _ := t.Underlying().(*types.Struct)
	return s
}

func qualifiedName(t *types.Named) string {
	if pkg := t.Obj().Pkg(); pkg != nil {
		return pkg.Path() + "." + t.Obj().Name()
	}
	return t.Obj().Name()
}
