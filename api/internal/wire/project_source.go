package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

func fromProjectSource(s *api.ProjectSource) *stellarv1.ProjectSource {
	if s == nil {
		return nil
	}
	return &stellarv1.ProjectSource{Storage: s.Storage, Hazards: s.Hazards, Unpublished: s.Unpublished, Docker: fromComposeFiles(s.Docker)}
}

func toProjectSource(m *stellarv1.ProjectSource) *api.ProjectSource {
	if m == nil {
		return nil
	}
	return &api.ProjectSource{Storage: m.GetStorage(), Hazards: m.GetHazards(), Unpublished: m.GetUnpublished(), Docker: toComposeFiles(m.GetDocker())}
}

func fromComposeFiles(f *api.ComposeFiles) *stellarv1.ComposeFiles {
	if f == nil {
		return nil
	}
	return &stellarv1.ComposeFiles{Directory: f.Directory, Files: f.Files, EnvFiles: f.EnvFiles, Override: f.Override, Command: f.Command}
}

func toComposeFiles(m *stellarv1.ComposeFiles) *api.ComposeFiles {
	if m == nil {
		return nil
	}
	return &api.ComposeFiles{Directory: m.GetDirectory(), Files: m.GetFiles(), EnvFiles: m.GetEnvFiles(), Override: m.GetOverride(), Command: m.GetCommand()}
}
