package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

func fromProjectSource(s *api.ProjectSource) *stellarv1.ProjectSource {
	if s == nil {
		return nil
	}
	return &stellarv1.ProjectSource{Storage: s.Storage}
}

func toProjectSource(m *stellarv1.ProjectSource) *api.ProjectSource {
	if m == nil {
		return nil
	}
	return &api.ProjectSource{Storage: m.GetStorage()}
}
