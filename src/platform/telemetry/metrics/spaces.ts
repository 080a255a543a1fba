/**
 * The metrics of named spaces. A scrape has them only once spaces are enabled. No label holds a space's name.
 *
 * Their names, labels and label values are public (src/platform/telemetry/metrics.ts). A string such as `copy: erased`
 * must equal the name under which the spaces count that event. A name that nothing counts reads as 0, without an error.
 */
import { counter, gauge, type Metric, type Read, type Sample } from './metric.ts';
import type { Observed, ObservedSpaces } from './observed.ts';
import { countBy, countedWith } from './samples.ts';

const ofSpaces =
  (read: (spaces: ObservedSpaces, observed: Observed) => ReturnType<Read>): Read =>
  (observed) =>
    observed.spaces === undefined ? null : read(observed.spaces, observed);

const labelled = <Value extends string>(
  label: string,
  values: readonly Value[],
  read: (value: Value) => number | undefined,
): Sample[] => values.map((value) => ({ labels: { [label]: value }, value: read(value) ?? 0 }));

export const SPACES: readonly Metric[] = [
  gauge(
    'spaces_stored',
    'Spaces stored on this member, including guest copies and the markers of deleted spaces.',
    ofSpaces(({ local }) => local.stored),
  ),
  gauge(
    'spaces_loaded',
    'Spaces in memory.',
    ofSpaces(({ local }) => local.loaded),
  ),
  gauge(
    'spaces_guests',
    'Spaces stored in slots that this member does not hold. It erases them once their holders have them.',
    ofSpaces(({ local }) => local.guests),
  ),
  counter(
    'spaces_loads',
    'Spaces loaded, by reason: opened here, asked for by a peer, differs from a peer, guest copy, due work or scrub.',
    ofSpaces(({ counts }) =>
      labelled('reason', ['opened', 'peer', 'differs', 'guest', 'due', 'scrub'], (each) => counts[`load: ${each}`]),
    ),
    { labels: ['reason'] },
  ),
  counter(
    'spaces_loads_refused',
    'Loads that failed, by error code. Overloaded means that all loaded spaces were in use.',
    ofSpaces(({ counts }) => countedWith({ 'load refused: Overloaded': 0, ...counts }, 'load refused: ', {})),
    { labels: ['code'] },
  ),
  counter(
    'spaces_failures',
    'Loaded spaces that failed and were unloaded. The log names each one.',
    ofSpaces(({ counts }) => counts['copy: failed'] ?? 0),
  ),
  counter(
    'spaces_erased',
    'Guest copies erased after their holders had them.',
    ofSpaces(({ counts }) => counts['copy: erased'] ?? 0),
  ),
  gauge(
    'placement_copies',
    'The number of members that should hold each space. With copies "all", the number of active members.',
    ofSpaces(({ copies, members }) =>
      copies === 'all' ? members.filter(({ standing }) => standing === 'active').length : copies,
    ),
  ),
  gauge(
    'placement_members',
    'Members by standing: active (owns slots), joining, leaving, removed (still listed) or unaware (of spaces).',
    ofSpaces(({ members }) =>
      countBy(
        'standing',
        ['active', 'joining', 'leaving', 'removed', 'unaware'],
        members.map(({ standing }) => standing),
      ),
    ),
    { labels: ['standing'] },
  ),
  gauge(
    'placement_slots',
    'Slots that this member holds, by state: ready, pending (being fetched) or draining (being given up).',
    ofSpaces(({ members }, { status }) => {
      const own = members.find(({ node }) => node === status.node);
      return labelled('state', ['ready', 'pending', 'draining'], (state) => own?.[state]);
    }),
    { labels: ['state'] },
  ),
  gauge(
    'placement_moves',
    'Unfinished moves of slots in the cluster, as this member sees them: in, out, removed or copies.',
    ofSpaces(({ moves }) =>
      labelled('direction', ['in', 'out', 'removed', 'copies'], (direction) =>
        moves.reduce((sum, group) => sum + (group.direction === direction ? group.slots : 0), 0),
      ),
    ),
    { labels: ['direction'] },
  ),
  gauge(
    'placement_moves_stuck',
    'Moves that wait for a member that this one cannot reach.',
    ofSpaces(({ moves }) => moves.reduce((sum, { stuckSlots }) => sum + stuckSlots, 0)),
  ),
  gauge(
    'placement_unavailable_slots',
    'Slots, of 1,024, with too few reachable holders for a quorum read.',
    ofSpaces(({ unavailableSlots }) => unavailableSlots),
  ),
  gauge(
    'placement_one_zone_slots',
    'Slots in which the holders of one zone are a write quorum. 0 if no member has a zone.',
    ofSpaces(({ oneZoneSlots }) => oneZoneSlots),
  ),
].map((each) => ({ ...each, isPresent: ({ spaces }) => spaces !== undefined }));
