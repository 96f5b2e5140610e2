// Grafana's schema of a dashboard, joined with those of its panels.  test/monitoring/schema appends the dashboard.

import type * as grafana from './node_modules/@grafana/schema/dist/types/raw/dashboard/x/types.gen';
import type * as stat from './node_modules/@grafana/schema/dist/types/raw/composable/stat/panelcfg/x/types.gen';
import type * as timeline from './node_modules/@grafana/schema/dist/types/raw/composable/statetimeline/panelcfg/x/types.gen';
import type * as series from './node_modules/@grafana/schema/dist/types/raw/composable/timeseries/panelcfg/x/types.gen';

// JSON has the text of an enum's member.
type Json<T> = T extends string ? `${T}` : T extends object ? { [Key in keyof T]: Json<T[Key]> } : T;

type With<T, Fields> = Omit<T, keyof Fields> & Fields;

type Panel<Type, Options, Custom> = With<grafana.Panel, {
	type: Type;
	options: Options;
	fieldConfig: With<grafana.FieldConfigSource, { defaults: With<grafana.FieldConfig, { custom?: Custom }> }>;
}>;

// Prometheus' data source has fields of its own in these two, which the schema leaves out.
type Annotation = grafana.AnnotationQuery & { expr?: string; step?: string; titleFormat?: string; textFormat?: string };
type Variable = grafana.VariableModel & { definition?: string };

type Dashboard = Json<With<grafana.Dashboard, {
	annotations: { list: Annotation[] };
	templating: { list: Variable[] };
	panels: (
		| grafana.RowPanel
		| Panel<'stat', stat.Options, never>
		| Panel<'state-timeline', timeline.Options, timeline.FieldConfig>
		| Panel<'timeseries', series.Options, series.FieldConfig>
	)[];
}>>;

