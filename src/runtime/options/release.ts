/** The release of this build, which a node states to its peers. A test holds it to the version in package.json. */
export const RELEASE = '0.7.0';
