export interface User {
  name: string;
  color: string;
}

const GUESTS: User[] = [
  { name: 'Fox', color: '#d9480f' },
  { name: 'Frog', color: '#2b8a3e' },
  { name: 'Whale', color: '#1971c2' },
  { name: 'Moth', color: '#9c36b5' },
  { name: 'Crab', color: '#c2255c' },
  { name: 'Heron', color: '#0b7285' },
];

/** How this tab appears to the others. Replace it with the user who is signed in. */
export const me = GUESTS[Math.floor(Math.random() * GUESTS.length)];
